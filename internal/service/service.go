package service

import (
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/conditional"
	"github.com/openclaw/clawd/internal/cluster/edge"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/poolqueue"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/service/admin"
	"github.com/openclaw/clawd/internal/service/auditlog"
	"github.com/openclaw/clawd/internal/service/decide"
	"github.com/openclaw/clawd/internal/service/kvstore"
	"github.com/openclaw/clawd/internal/service/pricing"
	"github.com/openclaw/clawd/internal/service/shadow"
	"github.com/openclaw/clawd/internal/service/statements"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/internal/service/webhook"
)

// Options are what a service uses of its node. Fields without a default are required.
type Options struct {
	Now       func() crdt.Instant
	Wait      func(context.Context, commit.Wait) error // returns when the wait is over
	Guard     *access.Guard
	Telemetry *telemetry.Recorder
	Shadows   *shadow.Denials // default: counts without metrics
	Logger    *slog.Logger
	Name      func() string // of the node
	AuditLog  func() *auditlog.Log
	Notify    func(webhook.Event) // must not block
	Random    io.Reader           // of the secrets of API keys; default crypto/rand

	// Audit logs a change that no caller has made. AskAuditLog calls AnswerAudit of a peer.
	Audit       func(wire.AuditEntry)
	AskAuditLog AskPeer

	// AskRefusals calls AnswerRefusals of a peer. Default: only the refusals of this node are shown.
	AskRefusals AskPeer
	AskTraffic  AskPeer             // calls AnswerTraffic of a peer; default: only the calls of this node are shown
	LogsDenials bool                // writes a line for each denial, as a part of the access log
	DenialsAge  time.Duration       // for which past denials are kept; default episode.Retention
	Refusals    *telemetry.Refusals // default: refused calls are not counted by cause

	StrictAuth bool // reject API keys while the node does not reach a majority
	// Solitary is node.Options.Solitary.
	Solitary    bool
	BecameReady <-chan struct{} // closed when the node is ready for the first time

	// Degraded lists the reasons why the node works with restrictions, and FlushFails reports whether one of them is that its
	// changes do not reach the disk.
	Degraded   func() []string
	FlushFails func() bool
	// WritesAreSlow reports whether flushes take too long. It is required with Deciders.
	WritesAreSlow func() bool

	// Go runs a task that the node waits for when it stops. The context of the task ends then.
	Go func(name string, task func(context.Context) error)
	// HasPeers reports whether another member is alive, from which missing changes could arrive.
	HasPeers func() bool
	// Pull exchanges changes and acknowledgements with a member. It fails at once if the member is not alive.
	Pull func(context.Context, crdt.NodeID) error
	// WantConfirmations is peering.Peers.WantConfirmations. Default: writes learn of their replicas by pulls alone.
	WantConfirmations func(mono int64) (coming []crdt.NodeID, answered <-chan struct{})

	// Deciders reaches the deciding nodes. Default: this node decides everything.
	Deciders conditional.Cluster

	// FarthestPeer returns the longest round trip to a peer. Default: all peers are near.
	FarthestPeer func() time.Duration

	// Others lists the other members as gossip knows them. Default: none.
	Others func() []membership.Member
	// Edge makes this an edge node. Default: a full node.
	Edge *edge.Node
	// Edges lists the edge nodes that are in touch with this node. Default: none.
	Edges func() []edge.Contact

	// What the cluster operations use. Membership is called after gossip has started.
	ClusterName   string
	Self          func() wire.Member // the node itself
	Membership    func() *membership.Membership
	Unreachable   func(run crdt.Origin) bool           // whether a member refuses connections
	Recent        func(m *replication.MemberInfo) bool // whether a member has sent something recently
	RetryInterval time.Duration                        // between attempts to forget a member that was alive recently
}

// Process implements the interfaces of api that work while the node still loads its replica: the members, the gossip keys and the
// audit log. Load builds the Service for all others.
type Process struct {
	Options
	rotating sync.Mutex     // held while the gossip key is replaced
	lines    *waiting.Lines // of the calls that wait for tokens

	service atomic.Pointer[Service] // nil until Load
	loaded  chan struct{}           // closed by Load
}

// NewProcess returns the process of a node that has no replica yet.
func NewProcess(o Options) *Process {
	o.Random = cmp.Or(o.Random, rand.Reader)
	o.Shadows = cmp.Or(o.Shadows, shadow.NewDenials(0))
	return &Process{Options: o, lines: decide.NewLines(), loaded: make(chan struct{})}
}

// EndWaiting makes all waiting calls ask for their decision now, because the node stops.
func (p *Process) EndWaiting() { p.lines.End() }

// WaitingCalls returns how many calls wait for tokens, and how many did not because too many others did.
func (p *Process) WaitingCalls() (now int, refused uint64) { return p.lines.Count() }

// Service implements the interfaces of api for agents, pools and usage. It builds the other parts that need
// the replica, and [Public] has the methods of all.
type Service struct {
	*Process
	*decide.Decider
	pricer  *pricing.Pricer
	node    crdt.NodeID
	replica *replica.Replica
	refill  *refill.Controller

	Store      *kvstore.Store
	Statements *statements.Statements
	Admin      *admin.Admin

	// Queues has the part of this node in the pools with an upstream.
	Queues *poolqueue.Node
}

// Load returns the service of a loaded replica. Call it once.
func (p *Process) Load(node crdt.NodeID, r *replica.Replica, f *refill.Controller) *Service {
	s := &Service{Process: p, node: node, replica: r, refill: f, pricer: pricing.New(r, p.Now)}
	s.Store = kvstore.New(kvstore.Node{
		Now: p.Now, Wait: p.Wait, Logger: p.Logger, Go: p.Go, BecameReady: p.BecameReady,
		FlushFails: p.FlushFails, WritesAreSlow: p.WritesAreSlow,
		HasPeers: p.HasPeers, Pull: p.Pull, WantConfirmations: p.WantConfirmations, Deciders: p.Deciders,
	}, r)
	s.Decider = decide.New(decide.Node{
		Now: p.Now, Wait: p.Wait, FlushFails: p.FlushFails, Guard: p.Guard, Telemetry: p.Telemetry, Shadows: p.Shadows,
		Logger: p.Logger, LogsDenials: p.LogsDenials, Edge: p.Edge, Pricer: s.pricer,
		Lines: p.lines, Report: s.report, CoverReplay: s.Store.CoverReplay,
	}, r, f)
	s.Statements = statements.New(statements.Node{Now: p.Now, Durably: s.Durably, Guard: p.Guard, Logger: p.Logger}, r)
	s.Admin = admin.New(admin.Node{
		ID: node, Name: p.Name, Now: p.Now, Durably: s.Durably, Guard: p.Guard, Logger: p.Logger, Random: p.Random,
		Audit:      func(e wire.AuditEntry) { p.Audit(e) },
		StrictAuth: p.StrictAuth, BecameReady: p.BecameReady, PollInterval: p.pollInterval, FetchFromMajority: s.Store.FetchQuorate,
		FindChange: p.findChange, Pools: s, PutPrice: s.PutPrice,
		Lines: p.lines, PrepareStrict: s.prepareStrict, Spelling: s.Spelling, ListAgents: s.ListAgents,
	}, r, s.Statements)
	s.Queues = s.newQueues()
	tx := r.Node.Begin(p.Now())
	r.Billing.WatchCharges(tx, p.Telemetry.Charges.Add)
	tx.End()
	p.service.Store(s)
	close(p.loaded)
	return s
}

// Durably ends a write: it returns its error, or waits until the write is on disk.
func (s *Service) Durably(ctx context.Context, wait commit.Wait, err error) error {
	if err != nil {
		return translate.Error(err)
	}
	return s.Wait(ctx, wait)
}

// age returns the time since a monotonic instant in ms, nil for 0 (never).
func (s *Service) age(at int64) *int64 {
	if at == 0 {
		return nil
	}
	ms := max(s.Now().Mono-at, 0) / int64(time.Millisecond)
	return &ms
}

// LearnSetting passes the records of keys and tenants from the replica to the guard.
func (p *Process) LearnSetting(r replica.Setting) {
	learn := p.Guard.LearnTenant
	if r.Key.Space == crdt.SpaceAPIKey {
		learn = p.Guard.Learn
	}
	if r.More {
		learn = p.Guard.Stage
	}
	if err := learn(r.Key.Name, r.Value, r.Deleted); err != nil {
		p.Logger.Warn("a record of a key or a tenant was ignored", "name", r.Key.Name, "error", err)
	}
	if ids, byFile := p.Guard.Superseded(); len(ids) > 0 { // writing takes the lock that the caller holds
		p.Go("superseded keys", func(ctx context.Context) error {
			select {
			case <-p.loaded:
				p.service.Load().Admin.RevokeSuperseded(ids, byFile)
			case <-ctx.Done():
			}
			return nil
		})
	}
}

// pollInterval returns the interval of a loop that a solitary node may run rarely.
func (p *Process) pollInterval(usual time.Duration) time.Duration {
	if p.Solitary {
		return 5 * time.Second
	}
	return usual
}
