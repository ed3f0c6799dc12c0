package node

import (
	"errors"
	"log/slog"
	"reflect"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/internal/cluster/episode"
	"github.com/openclaw/clawd/internal/net/listener"
	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/internal/service/webhook"
	"github.com/openclaw/clawd/ratelimit"
)

// The defaults a newcomer meets. A zero field of Options means the constant of
// its name.
const (
	DefaultDataDir       = "./clawd-data"
	DefaultHTTPAddr      = "127.0.0.1:8080"
	DefaultPeerAddr      = "127.0.0.1:8081"
	DefaultGossipAddr    = "127.0.0.1:7946"
	DefaultCluster       = "clawd"
	DefaultTopAgents     = 50
	DefaultFlushInterval = 100 * time.Millisecond
	DefaultPullInterval  = 2 * time.Second
	DefaultAuditInterval = time.Hour
	DefaultDenialsAge    = episode.Retention
	DefaultDrainTimeout  = 10 * time.Second

	DefaultGossipProbeInterval = time.Second
	DefaultSyncWait            = 5 * time.Second
	DefaultHotAgents           = 1_000_000
	DefaultPeerRows            = 500_000
	DefaultCacheBytes          = 32 << 20
	DefaultHeapHeadroom        = 48 << 20

	DefaultMaxConnections = 10_000
	DefaultMaxWatchers    = 1000
	DefaultMaxHeldBytes   = 256 << 20
	DefaultHeaderTimeout  = listener.DefaultHeader
)

// ErrInvalidOptions is wrapped by every error of Options.Validate.
var ErrInvalidOptions = errors.New("node: invalid options")

// Options configures one node. The zero value is a single node on loopback with its data in
// ./clawd-data; a zero field means the default that its comment states.
type Options struct {
	// Name identifies the node to operators and is unique in the cluster: at most 128 letters,
	// digits, '-' and '.'. Default: the hostname, a dash and four hex digits of the node id.
	Name string

	// Edge makes the node an edge node. Default: a full node.
	Edge EdgeOptions

	// DataDir contains the store, the identity and the gossip snapshot. Only one process can use
	// it at a time. Default ./clawd-data, created if it does not exist.
	DataDir string

	// HTTPAddr is the public listener (host:port): API, health, metrics. Port 0 selects a free
	// port. Default 127.0.0.1:8080.
	HTTPAddr string
	// PeerAddr is the listener for the other nodes. Default 127.0.0.1:8081.
	PeerAddr string
	// GossipAddr is the membership listener, TCP and UDP on the same port. The host must be an IP
	// address. Default 127.0.0.1:7946.
	GossipAddr string

	// AdvertiseHTTP, AdvertisePeer and AdvertiseGossip are the host:port that others use if they
	// differ from the listener (NAT, containers, 0.0.0.0). AdvertiseGossip needs an IP address.
	// Without a port, that of the listener is used. Default: the address of the listener; for an
	// unspecified host (0.0.0.0, ::) a private address of the machine that is not a container bridge.
	AdvertiseHTTP   string
	AdvertisePeer   string
	AdvertiseGossip string

	// Join lists sources of nodes to join: host or host:port (port 7946), dns:name, file:path or
	// aws:tag=KEY:VALUE, see package discovery. The node retries until one answers, and also tries
	// nodes known from an earlier run. It repeats the lookup while it is alone, and from time to
	// time afterwards. Default none: a cluster of one node.
	Join []string

	// Cluster is the name of the cluster. The node rejects nodes and pages of clusters with another
	// name, and the name of a data directory cannot change. Default "clawd".
	Cluster string

	// GossipKey encrypts and authenticates gossip: 16, 24 or 32 bytes. Default none, which is valid
	// on loopback or with Insecure only.
	GossipKey []byte

	// Insecure permits listeners beyond loopback without authentication. Default false.
	Insecure bool

	// AllowedHosts are additional host names at which the node serves clients without an API key;
	// ".example.com" stands for all names below it. Without keys, a request for another host name
	// is rejected, since a web page may have caused it (DNS rebinding). Default: loopback, the
	// configured, bound and advertised addresses, the name of the machine, and names that the
	// public DNS does not resolve.
	AllowedHosts []string

	// TLS enables TLS 1.2 or later on HTTPAddr and AdminAddr, with HTTP/1.1 and HTTP/2. The files
	// are reloaded when they change. Default: plain HTTP.
	TLS TLSFiles
	// TLSElsewhere states that a load balancer in front of this node terminates TLS, so that
	// HTTPAddr may be beyond loopback without TLS. Default false.
	TLSElsewhere bool
	// PeerTLS enables TLS 1.3 between nodes, with certificates of the authority in ClientCA, see
	// package pki. The certificate names the id of the node: a new data directory adopts it, and an
	// existing one must have it. Default none, which is valid on loopback, with PeerSecret or with
	// Insecure only.
	PeerTLS TLSFiles
	// PeerSecret signs the requests between nodes and their responses (HMAC-SHA-256, with replay
	// protection) if there is no authority. It has at least 32 bytes and is the same on all nodes.
	// Default none.
	PeerSecret []byte

	// AdminKeyFile contains API keys, one per line, that have the role admin on this node while they
	// are in the file; Reload reads it again. A node with such a file always requires a key, so that
	// a cluster can start on an open network. Default none.
	AdminKeyFile string
	// StrictAuth rejects requests with 503 while this node does not reach a majority of the members,
	// since it may then not know that a key was revoked. Default false: the node uses the keys that
	// it knows.
	StrictAuth bool
	// OpenMetrics serves /metrics without a key although keys exist. Default false: a key with the
	// role metrics, operator or admin is required.
	OpenMetrics bool

	// DefaultPolicy limits agents that no stored policy matches. It must be the same on all nodes.
	// Default: 1000 tokens, refilled with 1000 per 3600 s.
	DefaultPolicy ratelimit.Policy

	// AdminAddr is a separate listener for metrics, health and pprof. Default none: metrics are on
	// HTTPAddr, and there is no pprof.
	AdminAddr string

	// OnOpen is called by Run with each node that it has opened. Run calls the result when it has closed that node. Default none.
	OnOpen func(*Node) (closed func())

	// Gateways are the listeners for clients with other protocols than the API. Default none.
	Gateways Gateways

	// AccessLog is the fraction of successful requests that are logged, 0..1. If it is above 0, all
	// denied and failed requests are logged. Default 0: no access log.
	AccessLog float64
	// OTLPEndpoint is the base URL of an OTLP collector (HTTP), for example http://127.0.0.1:4318.
	// The node exports requests whose traceparent has the sampled flag. Default none.
	OTLPEndpoint string
	// Webhook receives the warnings of limits. Default none.
	Webhook Webhook

	// TopAgents is how many agents openclaw_tokens_used_total names; the others are summed up as
	// "other". Default 50; a negative value disables the metric.
	TopAgents int

	// RefillModel is a .tflite file with a dense network as an additional forecaster of pools. The
	// node does not start with an invalid file, and ignores a model with poor forecasts. Default
	// none.
	RefillModel string

	// NoConsole disables the web console at /ui/. Default false: the console calls the API with the
	// key of its user.
	NoConsole bool
	// LegacyHeaders adds X-RateLimit-* and retry-after-ms to decisions, for clients that support
	// only those. Default false.
	LegacyHeaders bool

	// FlushInterval is how often changed rows are stored with one fsync and pushed to the peers. A
	// crash loses about this much `async` consumption. Staleness, and therefore overshoot, grows
	// with it. Default 100 ms.
	FlushInterval time.Duration
	// PullInterval is how often the node pulls missing rows from a random peer. A lost push is
	// repaired after about PullInterval × peers. Default 2 s.
	PullInterval time.Duration
	// AuditInterval is how often a consistency check compares all totals with a peer. Default
	// 1 h.
	AuditInterval time.Duration
	// AuditLogAge is the age at which the node deletes the entries of its audit log. With 0, they stay
	// until newer ones displace them.
	AuditLogAge time.Duration
	// DenialsAge is how long the node remembers a denial. The default is also the maximum: 7 days.
	DenialsAge time.Duration
	// GossipProbeInterval is how often gossip probes a member, which must answer within half of it. A member counts as failed after
	// about five intervals. Default DefaultGossipProbeInterval.
	GossipProbeInterval time.Duration
	// DrainTimeout limits a graceful stop: requests in progress, last flush, last push, leaving
	// gossip. Default 10 s.
	DrainTimeout time.Duration
	// SyncWait is how long a node that has addresses to join, or knows members, waits for them
	// before it becomes ready alone. Default 5 s.
	SyncWait time.Duration
	// StartAlone lets an empty node begin a new cluster after SyncWait although an address of Join is silent. Without it, the node
	// waits, because that address may belong to a running cluster.
	StartAlone bool

	// HotAgents is the number of buckets in memory, about 200 B each; the others are read from the
	// store. Default 1 000 000. With less than 2 GiB of memory, this default and those of CacheBytes,
	// HeapHeadroom and MaxHeldBytes are lower: see package memlimit.
	HotAgents int
	// PeerRows is how many rows per second each peer may push. This node pulls further rows at its
	// own pace. Default 500 000.
	PeerRows int64
	// CacheBytes is the size of the block cache of the store. Default 32 MiB.
	CacheBytes int64
	// SmallStore is for a node with little data on a personal machine. Its store takes a few megabytes instead of 80, and
	// accepts writes until the disk is nearly full. It writes large amounts more slowly.
	SmallStore bool
	// Solitary is for a node that never has peers or edge nodes. It omits or slows the timers that
	// would wake an idle laptop.
	Solitary bool
	// HeapHeadroom is how many bytes of garbage may accumulate before a garbage collection. It
	// changes the setting of the whole process, so use it only if the process is little more than a
	// node. With 0 or less, or if GOGC is set, the node leaves the collector alone. WithDefaults
	// sets the 48 MiB that clawd serve uses.
	HeapHeadroom int64

	// MaxConnections limits the connections of HTTPAddr; further ones get 503. It is at most half of
	// the file descriptor limit. The peer and the admin listener have limits of their own. Default
	// 10 000.
	MaxConnections int
	// MaxConnectionsPerAddress limits the connections from one address (IPv6: one /64). Behind a load
	// balancer, set it to MaxConnections. Default: half of MaxConnections.
	MaxConnectionsPerAddress int
	// MaxWatchers limits the open change streams; further ones get 503. Default 1000.
	MaxWatchers int
	// MaxHeldBytes limits the memory for bodies and responses in progress that are larger than
	// 16 KiB; a tenant can use half of it. Default 256 MiB.
	MaxHeldBytes int64
	// Patience has the timeouts of HTTPAddr and AdminAddr. Patience.Answer applies to other nodes,
	// too.
	Patience Patience

	// Backups has the schedule of backups, and the backup with which a new cluster begins. Default none.
	Backups Backups

	// AutoRebuild permits a node with a corrupt store to move it aside and load everything from a
	// peer. The node takes a new identity if it cannot read what only it knows. This needs Join.
	// Default false: the node does not start.
	AutoRebuild bool

	// Version is the version of the build, for operators and other members. Default none.
	Version string

	// Logger receives the log. Default: no log.
	Logger *slog.Logger
	// Loading is called with the progress while an empty node loads the state of a peer, and once at
	// the end (over). It must return quickly. Default none.
	Loading func(peer string, bytes int64, over bool)
	// Registry receives the metrics of the node, and /metrics exports it. Default: a new registry.
	Registry *prometheus.Registry
	// Now is the only clock of the node. Its times should have a monotonic reading, as those of
	// time.Now do, since the node uses it to measure intervals. After a jump or a start,
	// the node follows steady peers that have another time. Default time.Now.
	Now func() time.Time
	// Network opens the sockets. Default: those of the operating system.
	Network Network

	tuning tuning
	user   user
}

// Patience limits how long a listener waits for its clients.
type Patience = listener.Patience

// TLSFiles names the PEM files of a listener.
type TLSFiles = listener.TLSFiles

// Webhook is where a node sends the warnings of limits.
type Webhook = webhook.Endpoint

// Network is how a node opens sockets.
type Network = network.Network

// ErrAddressInUse is wrapped by Open when the port of a listener is taken.
var ErrAddressInUse = network.ErrAddressInUse

// WithDefaults returns o with each zero field replaced by its default. Name
// stays empty, since its default needs the node id.
func (o Options) WithDefaults() Options {
	orDefault(&o.DataDir, DefaultDataDir)
	orDefault(&o.HTTPAddr, DefaultHTTPAddr)
	orDefault(&o.PeerAddr, DefaultPeerAddr)
	orDefault(&o.GossipAddr, DefaultGossipAddr)
	orDefault(&o.Cluster, DefaultCluster)
	orDefault(&o.TopAgents, DefaultTopAgents)
	orDefault(&o.FlushInterval, DefaultFlushInterval)
	orDefault(&o.PullInterval, DefaultPullInterval)
	orDefault(&o.AuditInterval, DefaultAuditInterval)
	orDefault(&o.DenialsAge, DefaultDenialsAge)
	orDefault(&o.DrainTimeout, DefaultDrainTimeout)
	orDefault(&o.SyncWait, DefaultSyncWait)
	orDefault(&o.Edge.Grace, DefaultEdgeGrace)
	memory := memoryDefaults()
	orDefault(&o.HotAgents, memory.HotAgents)
	orDefault(&o.PeerRows, DefaultPeerRows)
	orDefault(&o.CacheBytes, memory.CacheBytes)
	orDefault(&o.HeapHeadroom, memory.HeapHeadroom)
	orDefault(&o.MaxConnections, DefaultMaxConnections)
	orDefault(&o.MaxWatchers, DefaultMaxWatchers)
	orDefault(&o.MaxHeldBytes, memory.MaxHeldBytes)
	o.Patience, o.Backups = o.Patience.WithDefaults(), o.Backups.WithDefaults()
	if reflect.ValueOf(o.DefaultPolicy).IsZero() {
		o.DefaultPolicy = SeedPolicy()
	}
	orDefault(&o.Network, network.Network(network.System{}))
	orDefault(&o.Gateways.RedisDurability, ratelimit.Sync)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Registry == nil {
		o.Registry = prometheus.NewRegistry()
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	orDefault(&o.GossipProbeInterval, DefaultGossipProbeInterval)
	orDefault(&o.tuning.probeInterval, o.GossipProbeInterval)
	if o.SmallStore {
		o.tuning = o.tuning.withSmallStore()
	}
	o.tuning = o.tuning.withDefaults(o.DrainTimeout)
	return o
}

func orDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// SeedPolicy is the default of Options.DefaultPolicy: 1000 tokens per hour.
func SeedPolicy() ratelimit.Policy { return ratelimit.DefaultPolicy() }
