package edge

import (
	"bytes"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// maxGap is the longest time without an answer after which an edge node continues from its cursor. Then it loads all notices again.
const maxGap = 30 * time.Second

// Options configure an edge node. All fields are required.
type Options struct {
	Session    uint64 // random, and never used before
	Self       Self
	Grace      time.Duration // for which the node decides without a complete answer
	MaxBuckets int
	Defaults   string // hash of the default policy
	// Open opens the replica on a store that has the configuration. The node never flushes it.
	Open func(*storage.Store) (*replica.Replica, error)
}

// Node is the state machine of an edge node. Its owner calls Due at an interval, sends the calls, and passes their results to Done.
type Node struct {
	opts Options

	// Decisions read these without the lock.
	replica   atomic.Pointer[replica.Replica] // nil until the configuration is complete
	until     atomic.Int64                    // mono ns until which the node decides
	contended atomic.Pointer[map[owner]bool]  // nil if no bucket is, or no home could confirm a call
	address   atomic.Pointer[Address]         // of the home

	mu      sync.Mutex
	members members
	first   map[string]crdt.Register // the configuration, until the replica opens
	cursor  Cursor
	loading map[string]bool // the buckets with a notice, while the node loads all of them
	flagged map[string]bool // the contended buckets
	changes []bucket.Admitted
	denials []ratelimit.Request
	repeats bool  // the home may have booked changes under its last number
	backlog bool  // the table has further changes
	fullAt  int64 // mono ns since when there is no room for notices; 0 = there is
	round   int
	status  Status
}

// owner is an agent, or the policy of a group.
type owner struct{ tenant, name string }

// Status is the condition of an edge node. Times are mono ns, 0 = never.
type Status struct {
	Heard     int64 // when the last call began whose answer was complete
	Answered  int64 // when the last call began that the home answered
	Settled   int64 // when the last call to the home began that has ended and left nothing to do
	Condition Condition
	Edges     int
	Problem   error // why no home works
	// Reasons for which the node leaves all decisions to its home.
	OtherDefaults, Full bool
	Notices             uint64 // received
}

// NewNode returns a node that knows nothing.
func NewNode(o Options) *Node {
	return &Node{opts: o, members: members{seed: o.Session}, first: make(map[string]crdt.Register), flagged: make(map[string]bool)}
}

// Replica returns the replica that decides, nil until the configuration is loaded.
func (n *Node) Replica() *replica.Replica { return n.replica.Load() }

// Home returns the full node for the calls that this node does not decide, nil until one has answered.
func (n *Node) Home() *Address { return n.address.Load() }

// Decides reports whether this node may decide a request with its replica.
func (n *Node) Decides(now crdt.Instant, q *ratelimit.Request) bool {
	if now.Mono >= n.until.Load() {
		return false
	}
	buckets := n.Replica().Buckets
	plan, ok := buckets.Gauges.Eventual(q)
	contended := n.contended.Load()
	if !ok || contended == nil {
		return ok
	}
	is := func(name string) bool { return (*contended)[owner{q.Tenant, name}] }
	return !is(q.Agent) && (plan == nil || !slices.ContainsFunc(plan.Chain, is)) || buckets.WouldDeny(now, q)
}

// Learn adds full nodes. It reports false and adds none if the node has the configuration of a cluster to which none of them belongs.
func (n *Node) Learn(now crdt.Instant, addresses []Address) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	known := func(a Address) bool {
		return slices.ContainsFunc(n.members.list, func(m *member) bool { return m.Node == a.Node })
	}
	if n.members.home == nil {
		n.members.list = slices.DeleteFunc(n.members.list, func(m *member) bool {
			return !m.busy && now.Mono-m.listed > memberLife.Nanoseconds()
		})
	} else if !slices.ContainsFunc(addresses, known) {
		return false
	}
	n.members.learn(now.Mono, addresses)
	return true
}

// Status returns the present condition.
func (n *Node) Status() Status {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := n.status
	s.Problem, s.Full = n.members.problem(), n.fullAt != 0
	return s
}

// maxDenials bounds the denials that wait for a report.
const maxDenials = 1024

// NoteDenial queues the first denial of a budget for the next report. It returns false if the report is full.
func (n *Node) NoteDenial(q *ratelimit.Request) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.denials) >= maxDenials {
		return false
	}
	n.denials = append(n.denials, ratelimit.Request{
		Tenant: strings.Clone(q.Tenant), Agent: strings.Clone(q.Agent), Session: strings.Clone(q.Session), ModelName: strings.Clone(q.ModelName),
		Tokens: q.Tokens, Calls: q.Calls, Money: q.Money, Classes: q.Classes,
	})
	return true
}

// Unreported reports whether the node has admitted something that no home has confirmed.
func (n *Node) Unreported() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	r := n.Replica()
	return len(n.changes)+len(n.denials) > 0 || r != nil && r.Buckets.Stats(crdt.Instant{}).Dirty > 0
}

// Call is a report on its way.
type Call struct {
	To     Address
	Report Report
	member *member
	began  crdt.Instant
}

// Tick frees memory. Call it about ten times a second.
func (n *Node) Tick(now crdt.Instant) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.members.forget(now.Mono)
	r := n.Replica()
	if r == nil {
		return
	}
	n.round++
	r.Config.EndBreaks(now)
	r.Buckets.Gauges.DropIdle(now, n.round)
	switch resident := r.Buckets.Cells.InMemory(); {
	case resident > n.opts.MaxBuckets && n.fullAt == 0:
		n.fullAt = now.Mono
		n.until.Store(0)
	case resident < n.opts.MaxBuckets*9/10 && n.fullAt != 0 && now.Mono-n.fullAt > maxGap.Nanoseconds():
		n.fullAt, n.cursor = 0, Cursor{}
		n.status.Heard = 0
	}
}

// Due returns the calls to send now: a report to the home unless one is in progress, and the greetings of other full nodes.
func (n *Node) Due(now crdt.Instant) (calls []*Call) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.members.choose(now.Mono) {
		address := n.members.home.Address
		n.address.Store(&address)
		n.cursor = Cursor{}
		n.repeats = false
		n.opts.Self.Home = address.Name
	}
	for _, m := range n.members.list {
		if m == n.members.home && !m.busy {
			calls = append(calls, n.reportLocked(now))
		} else if n.members.greetingDue(now.Mono, m) {
			m.number++
			calls = append(calls, n.callLocked(now, m))
		}
	}
	return calls
}

func (n *Node) callLocked(now crdt.Instant, m *member) *Call {
	m.busy, m.tried = true, now.Mono
	report := Report{Session: n.opts.Session, Self: n.opts.Self, Number: m.number, Confirmed: m.confirmed}
	return &Call{To: m.Address, Report: report, member: m, began: now}
}

func (n *Node) reportLocked(now crdt.Instant) *Call {
	home := n.members.home
	if !n.repeats {
		home.number++
	}
	fresh := len(n.changes) == 0
	n.backlog = !fresh
	if fresh && n.Replica() != nil {
		n.changes, n.backlog = n.Replica().Buckets.Gauges.TakeAdmitted(now, maxEntries)
	}
	n.repeats = len(n.changes) > 0
	if now.Mono-n.status.Answered > maxGap.Nanoseconds() {
		n.cursor = Cursor{}
	}
	c := n.callLocked(now, home)
	c.Report.Follows = true
	c.Report.Cursor = n.cursor
	c.Report.Changes = n.changes
	if !n.backlog { // the home needs the consumption that has led to them
		c.Report.Denials = n.denials
	}
	return c
}

// Failed ends a call without an answer.
func (n *Node) Failed(now crdt.Instant, c *Call, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	m := c.member
	if m.busy, m.err, m.failures = false, err, m.failures+1; m.failures == 1 {
		m.failedAt = now.Mono
	}
	if c.Report.Follows && m.failures >= homeAttempts {
		n.contended.Store(nil)
	}
}

// Done ends a call with its answer. again reports that Due has more to send at once. After an error the node is unusable.
func (n *Node) Done(now crdt.Instant, c *Call, a *Answer) (again bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	m := c.member
	m.busy = false
	m.failures = 0
	m.confirmed = c.Report.Number
	m.answered = c.began.Mono
	m.noteRoundTrip(now.Mono, time.Duration(now.Mono-c.began.Mono))
	m.condition = a.Condition
	n.members.learn(now.Mono, a.Members)
	if !c.Report.Follows {
		return n.members.home == nil && !slices.ContainsFunc(n.members.list, func(m *member) bool { return m.busy }), nil
	}
	address := m.Address
	n.address.Store(&address)
	n.changes = nil
	n.repeats = false
	n.denials = n.denials[len(c.Report.Denials):]
	s := &n.status
	s.Answered = c.began.Mono
	s.Condition = a.Condition
	s.Edges = a.Edges
	s.OtherDefaults = a.Defaults != n.opts.Defaults
	if err := n.followLocked(now, c, a); err != nil {
		return false, err
	}
	if s.OtherDefaults || n.fullAt != 0 || a.Condition&Crowded != 0 || s.Heard == 0 {
		n.until.Store(0)
	} else {
		n.until.Store(s.Heard + n.opts.Grace.Nanoseconds())
	}
	if again = a.More || n.backlog; !again {
		s.Settled = c.began.Mono
	}
	return again, nil
}

// followLocked applies the answer of the home.
func (n *Node) followLocked(now crdt.Instant, c *Call, a *Answer) error {
	if a.Cursor.Run != c.Report.Cursor.Run {
		n.loading = make(map[string]bool)
		clear(n.flagged)
		n.contended.Store(nil)
	}
	n.cursor = a.Cursor
	if err := n.configureLocked(now, a); err != nil {
		return err
	}
	r := n.Replica()
	if r == nil {
		n.cursor.Notice = 0 // a notice needs its policy
		return nil
	}
	r.Buckets.SetHasOlderMember(a.HasOlderMember)
	if err := n.noticeLocked(now, c, a); err != nil || a.More || a.Condition&Loading != 0 {
		return err
	}
	if n.loading != nil && n.fullAt == 0 { // an earlier home may have announced a use that was refunded since
		r.Buckets.Gauges.Relieve(now, func(g *bucket.Reading) int64 {
			if n.loading[g.Key] {
				return math.MaxInt64 / 2
			}
			return g.Size / 10
		})
	}
	n.loading, n.status.Heard = nil, c.began.Mono
	return nil
}

// configureLocked applies the registers of an answer. The first ones go to the store, from which the replica compiles all policies at
// once, and admits no caller before it has all keys.
func (n *Node) configureLocked(now crdt.Instant, a *Answer) error {
	if r := n.Replica(); r != nil {
		tx := r.Node.Begin(now)
		defer tx.End()
		defer r.Config.Together(tx)()
		for _, s := range a.Config {
			s.Register.Value = bytes.Clone(s.Register.Value)
			if err := r.Registers.Join(tx, s.Key, s.Register); err != nil {
				return err
			}
		}
		return nil
	}
	for _, s := range a.Config {
		n.first[s.Key], _, _ = n.first[s.Key].Join(s.Register)
	}
	if a.Cursor.Scan != "" {
		return nil
	}
	batch := storage.NewBatch()
	for _, key := range slices.Sorted(maps.Keys(n.first)) {
		batch.PutRegister(key, n.first[key])
	}
	store, err := storage.New(storage.NewMemory())
	if err != nil {
		return err
	}
	if err := store.Commit(batch, true); err != nil {
		return err
	}
	r, err := n.opts.Open(store)
	if err == nil {
		n.first = nil
		n.replica.Store(r)
	}
	return err
}

func (n *Node) noticeLocked(now crdt.Instant, c *Call, a *Answer) error {
	buckets, changed := n.Replica().Buckets, n.contended.Load() == nil
	var reported map[string]int64
	for i := range a.Notices {
		notice := &a.Notices[i]
		if n.fullAt == 0 && buckets.Cells.InMemory() > n.opts.MaxBuckets {
			n.fullAt = now.Mono
		}
		if n.fullAt != 0 {
			break
		}
		var unseen int64
		if notice.Early {
			if reported == nil {
				reported = make(map[string]int64, len(c.Report.Changes))
				for _, e := range c.Report.Changes {
					reported[e.Key] = e.Amount
				}
			}
			unseen = reported[notice.Key]
		}
		if err := buckets.Gauges.Follow(now, &notice.Gauge, a.WallMS, notice.AgeMS, unseen); err != nil {
			return err
		}
		if n.loading != nil {
			n.loading[notice.Key] = true
		}
		changed = changed || notice.Contended != n.flagged[notice.Key]
		delete(n.flagged, notice.Key)
		if notice.Contended {
			n.flagged[notice.Key] = true
		}
		n.status.Notices++
	}
	if changed {
		n.publishContendedLocked()
	}
	return nil
}

func (n *Node) publishContendedLocked() {
	if len(n.flagged) == 0 {
		n.contended.Store(nil)
		return
	}
	owners := make(map[owner]bool, len(n.flagged))
	for key := range n.flagged {
		k, _ := crdt.ParseBucketKey(key) // the decoder has checked it
		owners[owner{k.Tenant, k.Agent}] = true
	}
	n.contended.Store(&owners)
}
