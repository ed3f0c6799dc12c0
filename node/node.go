package node

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/clock"
	"github.com/openclaw/clawd/internal/cluster/episode"
	"github.com/openclaw/clawd/internal/cluster/flush"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/cluster/rebuild"
	"github.com/openclaw/clawd/internal/cluster/rightskeeper"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/cluster/traffic"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/report"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/internal/protocol/resp"
	"github.com/openclaw/clawd/internal/service"
	"github.com/openclaw/clawd/internal/service/auditlog"
	"github.com/openclaw/clawd/internal/service/backup"
	"github.com/openclaw/clawd/internal/service/credentials"
	"github.com/openclaw/clawd/internal/service/edgehome"
	"github.com/openclaw/clawd/internal/service/edgenode"
	"github.com/openclaw/clawd/internal/service/restore"
	"github.com/openclaw/clawd/internal/service/webhook"
	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/sidecar"
	"github.com/openclaw/clawd/storage"
)

// Run opens a node, serves until ctx ends or the node fails, and drains it.
// It returns nil after a clean stop. A node that learns that it was removed from
// the cluster starts once more, as a new one. A node that must load the state of
// a peer starts again, too.
func Run(ctx context.Context, o Options) error {
	err := runOnce(ctx, o)
	for restarts, asNew := 0, false; restarts < maxRestarts && ctx.Err() == nil; restarts++ {
		log := o.WithDefaults().Logger
		_, isDamaged := errors.AsType[*DamageError](err)
		switch {
		case errors.Is(err, ErrForgotten) && !asNew:
			asNew = true
			log.Warn("starting as a new node", "reason", err)
		case errors.Is(err, rebuild.ErrDue):
			restarts-- // it is no failure
			log.Warn("starting again", "reason", err)
		case isDamaged && o.rebuildsDamage():
			log.Warn("starting again", "reason", err)
		default:
			return err
		}
		err = runOnce(ctx, o)
	}
	return err
}

// maxRestarts keeps a broken disk from being rebuilt again and again without anybody noticing.
const maxRestarts = 3

func runOnce(ctx context.Context, o Options) error {
	n, err := Open(ctx, o)
	if err != nil {
		return err
	}
	if o.OnOpen != nil {
		closed := o.OnOpen(n)
		defer closed()
	}
	<-n.Done()
	n.interrupted.Store(errors.Is(context.Cause(ctx), ErrInterrupted))
	return n.Close(context.WithoutCancel(ctx))
}

// Node is a running peer.
type Node struct {
	options   Options // with defaults; Now is for intervals, and clock for dates
	log       *slog.Logger
	clock     *clock.Clock
	time      *clock.Keeper
	id        identity
	clusterID peering.ClusterIdentity
	advertise advertisement
	bound     advertisement   // where the listeners are
	gateways  Gateways        // where the gateways listen
	handler   http.Handler    // of the public listener
	sidecar   *sidecar.Server // nil without one

	// The replica and everything that needs it exist when up is closed. Before that, only the
	// start uses store.
	up        chan struct{}
	store     *storage.Store
	fatal     chan error // the error that stopped the store
	rebuilt   bool       // this start has set a corrupt store aside
	catchUp   bool       // pull missing rows before being ready
	forgotten bool       // a peer reported during the start that this node was forgotten

	replaced    crdt.NodeID // see ownerOfReplacedStore
	predecessor crdt.NodeID // a member that has provably ended, and that this node forgets; or 0

	restore *restore.Start
	backups *backup.Writer
	rights  *rightskeeper.Keeper // nil until up is closed
	replica *replica.Replica
	refill  *refill.Controller
	model   *mlrefill.Model

	guard         *access.Guard
	auditor       *auditlog.Recorder
	credentials   credentials.Files
	connections   connectionLimits
	disk          *flush.Disk
	waiters       *flush.Waiters
	flusher       *flush.Flusher
	process       *service.Process
	service       *service.Service // nil until up is closed
	served        public
	webhook       *webhook.Sender
	health        *health.Status
	registry      *telemetry.Registry
	refusals      *resp.Refusals
	telemetry     *telemetry.Recorder
	refused       *telemetry.Refusals
	episodes      *episode.File
	traffic       *traffic.History
	metrics       *metrics
	statistics    *peering.ClusterStatistics
	latency       *api.Latency
	state         *telemetry.State
	client        *peering.Client
	peers         *peering.Peers
	gaps          *peering.Gaps
	exchange      *peering.Exchange
	membership    *membership.Membership
	clusterHealth *peering.ClusterHealth
	consistency   *peering.Consistency
	keeper        *rebuild.Keeper
	duplicates    *peering.Duplicates
	search        *membership.Search
	group         *task.Group

	home *edgehome.Home // of a full node
	edge *edgenode.Role // of an edge node, which has no store, no gossip and no peers

	done        chan struct{}
	doneOnce    sync.Once
	interrupted atomic.Bool // see ErrInterrupted
	unhook      func() bool // detaches the node from the context of Open

	cleanups  cleanups
	leaving   atomic.Bool // permanently: another node must store all rows of this one first
	closeOnce sync.Once
	closeErr  error
}

// advertisement is a node's three addresses.
type advertisement struct{ http, peer, gossip, admin string }

// Open starts a node and returns when its listeners accept connections. The node may not be
// ready yet, see Ready. ctx limits the start; when it ends later, Done is closed. A failed Open
// releases everything.
func Open(ctx context.Context, o Options) (*Node, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	headroom := o.HeapHeadroom
	o = o.WithDefaults()
	o.HeapHeadroom = headroom // The garbage collector belongs to the program, unless that asks.
	n := newNode(o)
	open := n.open
	if o.Edge.Enabled {
		open = n.openEdge
	} else if err := n.newDisk().MakeRoomToOpen(); err != nil {
		return nil, n.end(ctx, err)
	}
	err := open(ctx)
	isNewDamage := n.damaged(err) && !o.directory().IsDamaged()
	if isNewDamage && o.rebuildsDamage() && o.directory().MarkDamage(false) {
		_ = n.cleanups.run(ctx) // their errors repeat the damage
		n = newNode(n.options)
		err = n.open(ctx)
	}
	switch {
	case err == nil:
	case n.damaged(err):
		n, err = n.reopenEmpty(ctx, err)
	case n.forgotten, errors.Is(err, restore.ErrNeedsNewIdentity), n.restore.IsRestored() && errors.Is(err, peering.ErrIdentityInUse):
		n, err = n.reopenAsNewNode(ctx, err)
	}
	if err != nil {
		return nil, explainDamage(n.options, n.end(ctx, err))
	}
	n.unhook = context.AfterFunc(ctx, n.finish)
	return n, nil
}

// end runs the cleanups and returns why the node stopped: cause, then the error of a task, then
// the errors of the cleanups.
func (n *Node) end(ctx context.Context, cause error) error {
	ended := n.cleanups.run(ctx)
	if n.group != nil {
		cause = report.JoinCauses(cause, n.group.Err())
	}
	return report.JoinCauses(cause, ended)
}

// damaged reports whether the start failed because stored data are corrupt, and may be repeated
// with an empty store.
func (n *Node) damaged(err error) bool {
	return errors.Is(err, storage.ErrCorrupt) && n.store != nil && n.options.AutoRebuild && !n.rebuilt
}

// reopenEmpty replaces a node whose store is corrupt by one with an empty store.
func (n *Node) reopenEmpty(ctx context.Context, cause error) (*Node, error) {
	if err := n.cleanups.run(ctx); err != nil {
		n.log.Debug("the node with the corrupt store did not end well", "error", err)
	}
	anew := newNode(n.options)
	anew.rebuilt = true
	if err := setCorruptAside(n.options, cause); err != nil {
		return anew, err
	}
	return anew, anew.open(ctx)
}

// reopenAsNewNode replaces a node that must not use its identity. Either it was forgotten; then
// the mark that it left causes the next start to move its data aside. Or it was restored, and
// either the node that wrote its backup runs, or it needs rights to strict limits.
func (n *Node) reopenAsNewNode(ctx context.Context, cause error) (*Node, error) {
	if err := n.cleanups.run(ctx); err != nil {
		return n, errors.Join(cause, err)
	}
	anew := newNode(n.options)
	anew.restore.NewIdentity = n.restore.IsRestored() && !n.forgotten
	if errors.Is(cause, restore.ErrNeedsNewIdentity) {
		anew.predecessor = n.giveUpIdentity()
	}
	return anew, anew.open(ctx)
}

func newNode(o Options) *Node {
	o.Logger = withoutKeys(o.Logger)
	trusted := clock.New(clock.System(o.Now))
	status := health.New(o.Logger)
	n := &Node{
		options:   o,
		log:       o.Logger,
		clock:     trusted,
		restore:   newRestore(o),
		guard:     access.NewGuard(access.Options{Strict: o.StrictAuth, OpenToAll: o.Insecure, CaughtUp: status.Ready()}),
		waiters:   flush.NewWaiters(),
		health:    status,
		registry:  telemetry.NewRegistry(o.Registry),
		gaps:      peering.NewGaps(o.tuning.gapStorm),
		clusterID: peering.ClusterIdentity{Name: o.Cluster, File: clusterIDFile(o.DataDir), MinAge: o.tuning.clusterAge},
		up:        make(chan struct{}),
		fatal:     make(chan error, 1),
		done:      make(chan struct{}),
	}
	n.client = peering.NewClient(o.Network, &n.clusterID.ClusterID, peering.NewAuth(o.PeerSecret, trusted.Date))
	n.telemetry = telemetry.NewRecorder(n.registry, o.TopAgents)
	n.webhook = n.newWebhook()
	n.cleanups.add("metrics", func(context.Context) error { n.registry.Release(); return nil })
	if o.Edge.Enabled {
		return n
	}
	n.metrics, n.home = newMetrics(n.registry), n.newHome()
	n.refusals = n.newRefusals()
	n.exchange = n.newExchange()
	n.clusterID.Exchange = n.exchange
	n.clusterHealth = n.newClusterHealth()
	n.time = &clock.Keeper{
		Clock: trusted, DataDir: o.DataDir, Tick: o.tuning.tickInterval, Ask: n.askClocks,
		Health: n.health, SetError: n.metrics.clockError.Set, Log: n.log,
	}
	n.makeProcess()
	n.backups = n.newBackups()
	n.statistics = peering.NewClusterStatistics(n.exchange)
	return n
}

// finish closes Done.
func (n *Node) finish() { n.doneOnce.Do(func() { close(n.done) }) }

func (n *Node) now() crdt.Instant { return n.clock.Instant() }

// HTTPAddr is the address of the public listener, with the port really used.
func (n *Node) HTTPAddr() string { return n.bound.http }

// PeerAddr is the address of the peer listener.
func (n *Node) PeerAddr() string { return n.bound.peer }

// GossipAddr is the address of the membership listener.
func (n *Node) GossipAddr() string { return n.bound.gossip }

// AdminAddr is the address of the admin listener, empty without one.
func (n *Node) AdminAddr() string { return n.bound.admin }

// Gateways are the addresses of the gateways.
func (n *Node) Gateways() Gateways { return n.gateways }

// Name is the node's name, with the default filled in.
func (n *Node) Name() string { return n.id.name }

// ID is the identity of the node's data directory.
func (n *Node) ID() crdt.NodeID { return n.id.node }

// Done is closed when the node must be closed: the context of Open ended, the node leaves the
// cluster, or it failed. Close returns the reason.
func (n *Node) Done() <-chan struct{} { return n.done }

// Ready is closed when /readyz answers 200 for the first time.
func (n *Node) Ready() <-chan struct{} { return n.health.Ready() }

// Close drains the node: it reports that it is not ready, finishes the requests in progress,
// flushes and pushes the remaining changes, leaves gossip and closes the store. This takes at
// most Options.DrainTimeout plus SidecarGateway.DrainTimeout, and ends with ctx: then Close stops
// to wait for others, but still flushes and closes the store. The error is that of a task that failed earlier, or of the
// drain. Later calls return the same error. A node that leaves the cluster may take 20 s longer.
// If no other node can take its model calls, the node stays ready until they have ended.
func (n *Node) Close(ctx context.Context) error {
	n.closeOnce.Do(func() {
		n.unhook()
		began := n.options.Now()
		patience := n.options.DrainTimeout - n.prepareStop(ctx)
		if n.leaving.Load() {
			patience += departTimeout
		}
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		n.closeErr = n.end(ctx, nil)
		if n.sidecar != nil {
			n.sidecar.Close(ctx)
		}
		if errors.Is(n.closeErr, storage.ErrFailed) { // A damaged backup or snapshot of a peer does not fail the store.
			if errors.Is(n.closeErr, storage.ErrCorrupt) {
				n.options.directory().MarkDamage(n.started() == nil)
			}
			n.closeErr = explainDamage(n.options, n.closeErr)
		}
		n.finish()
		n.log.Info("node stopped", "took", n.options.Now().Sub(began).Round(time.Millisecond).String())
	})
	return n.closeErr
}
