package replication

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/storage"
)

// Options configure replication. replica.Options has the defaults.
//
// A row is deleted after Idle without a change. MessageLife is the longest time for which a message
// can be on its way. After ForgetAfter, the deletion stops waiting for an absent member. The rows
// of peers wait in memory for at most MergeInterval before a flush writes them. After ReleaseAfter,
// the limits keep nothing free for a failed peer any more. PageRows and PageBytes bound one
// message.
type Options struct {
	Cluster, Name                  string
	Idle, MessageLife, ForgetAfter time.Duration
	MergeInterval, ReleaseAfter    time.Duration
	PageRows, PageBytes            int
	SpareBytes                     int // bounds the flush whose memory is kept for the next one
	Seed                           uint64
}

// Hooks are the calls from replication to a feature. All may be nil. They run in the order in
// which they were added.
type Hooks struct {
	// BeforeFlush is the last chance to change something that enters a flush.
	BeforeFlush func(commit.Tx)
	// Pending reports whether BeforeFlush has something to write, such as a changed hold. The rows
	// that belong to it must then not reach the peers ahead of the flush; see urgent.go.
	Pending func(commit.Tx) bool
	// Durable is called when a flush is on disk, without the state lock.
	Durable func(*Flush)
	// Preface returns the registers that precede the answer to a pull by a peer with the given
	// version. It has no state lock.
	Preface func(disk *storage.Queries, have crdt.VersionVector) ([]crdt.Entry, error)
	// Admit sees the entries of a peer's page before they are merged. An error refuses the page.
	Admit func(commit.Tx, []crdt.Entry) error
	// AfterPage is called when all entries of a peer's page are merged.
	AfterPage func(commit.Tx)
	// PeerAdded is called when this node learns of another one.
	PeerAdded func(commit.Tx)
	// Left is called when this node has left the cluster permanently, or was forgotten.
	Left func(commit.Tx)
	// Tick is called about once a second.
	Tick func(commit.Tx)
}

// State is what this node knows of the members, of their runs, and of who has which changes. It
// decides which changes to send, and which rows no member needs any more.
type State struct {
	node          *commit.Node
	regs          *register.Store
	buckets       *bucket.Table
	opts          Options
	hooks         []Hooks
	stopwatch     func() crdt.Instant // see SetStopwatch
	startMono     int64
	receiptsSince int64 // see storage.Batch.PutReceiptsSince
	// latestFlush is the latest time by which data may have been deleted from this store. It shows
	// whether the clock went back. Load sets it to the start of the process, or to a later flush of
	// an earlier run, and each flush advances it; see noteDeletionTime. The state lock guards it.
	latestFlush crdt.Instant
	// ranUntil is the latest time on the disk at the start, in unix ms. The previous process ran
	// at least until then.
	ranUntil int64
	synced   storage.SyncedViews
	sweep    sweep // has one caller at a time

	// The state lock guards these.
	memberTable
	vectorState
	flushState
	runs      runTable
	newRuns   map[crdt.NodeID]newRunCount
	own       ownRun
	doubts    doubts
	merging   bool // the entries of a page are being merged
	contacted bool // a peer has sent an acknowledgement
	// importOpen is set while the data came from a donor, and no peer knows of this node. If this
	// node restarts, it begins a new import.
	importOpen bool

	sessions     atomic.Uint64 // of pages
	readingAhead atomic.Bool   // see ReadAhead
	replaced     atomic.Bool
	stats        struct{ pages, releases, repaired, echoes, gaps, foreign, malformed, refused atomic.Uint64 }
}

// New returns the state of a node that knows no peers. The caller adds hooks, and then calls Load
// and Recover.
func New(node *commit.Node, regs *register.Store, buckets *bucket.Table, o Options, now crdt.Instant) *State {
	s := &State{
		node: node, regs: regs, buckets: buckets, opts: o, startMono: now.Mono, runs: newRunTable(node.Run), vectorState: newVectorState(),
		memberTable: memberTable{
			self: node.ID, buckets: buckets, peers: make(map[crdt.NodeID]*peer), stops: make(map[crdt.NodeID]stopRecord),
			former: formerMembers{left: make(map[crdt.NodeID]crdt.HLC), forgotten: make(map[crdt.NodeID]crdt.HLC)},
		},
	}
	s.former.learned = make(map[crdt.NodeID]int64)
	s.receipts = make(map[crdt.Origin]*storage.Receipt)
	s.stopwatch = func() crdt.Instant { return now }
	s.doubts = make(doubts)
	s.sessions.Store(o.Seed)
	return s
}

// Space returns the space of the registers that end memberships.
func (s *State) Space() register.Space {
	return register.Space{ID: crdt.SpaceMember, Load: true, Changed: s.memberChanged}
}

// Add adds the hooks of a feature, before Load.
func (s *State) Add(h Hooks) { s.hooks = append(s.hooks, h) }

// call calls one hook of each feature.
func (s *State) call(tx commit.Tx, hook func(*Hooks) func(commit.Tx)) {
	for i := range s.hooks {
		if fn := hook(&s.hooks[i]); fn != nil {
			fn(tx)
		}
	}
}

// Tick does what is due by time alone, in this order:
//
//   - It releases the shares of failed peers, so that the limits keep nothing free for them.
//   - It advances the stable time, by which all nodes delete idle rows of this run; see ownrun.go.
//   - It trusts a version again once the registers that a pull left open have arrived or are lost;
//     see doubt.go.
//   - It lets this node count in majorities again, if it is new or has returned; see votes.go.
//   - It applies the timeouts of members that have stopped or returned; see participation.go.
//   - It calls the features.
func (s *State) Tick(now crdt.Instant) {
	tx := s.node.Begin(now)
	defer tx.End()
	s.stats.releases.Add(s.releaseShares(tx, s.opts.ReleaseAfter))
	s.restamp(tx)
	s.resolveDoubts(tx)
	s.endAbstention(tx)
	s.admit(tx)
	s.ageStops(tx)
	s.call(tx, func(h *Hooks) func(commit.Tx) { return h.Tick })
}

// Run describes the running process to peers.
func (s *State) Run() crdt.Run {
	defer s.node.Read().End()
	return s.runs.of(s.node.Run)
}

// Stats are the counts since the start of the process.
type Stats struct {
	Pages    uint64 // merged
	Releases uint64 // shares of failed peers that were released
	Repaired uint64 // by consistency checks; more than 0 means a bug or a disk fault
	Echoes   uint64 // pages with rows of this run that it never wrote: forgery
	// Rejected messages: those after a gap, of another cluster, malformed ones, and all others.
	Gaps, Foreign, Malformed, Refused uint64
}

// Stats returns the present figures.
func (s *State) Stats() Stats {
	c := &s.stats
	return Stats{
		Pages: c.pages.Load(), Releases: c.releases.Load(), Repaired: c.repaired.Load(), Echoes: c.echoes.Load(),
		Gaps: c.gaps.Load(), Foreign: c.foreign.Load(), Malformed: c.malformed.Load(), Refused: c.refused.Load(),
	}
}

// reject counts a rejected message by its reason.
func (s *State) reject(err error) error {
	var gap *antientropy.GapError
	switch {
	case errors.As(err, &gap):
		s.stats.gaps.Add(1)
	case errors.Is(err, antientropy.ErrForeignCluster):
		s.stats.foreign.Add(1)
	case errors.Is(err, antientropy.ErrMalformed):
		s.stats.malformed.Add(1)
	default:
		s.stats.refused.Add(1)
	}
	return err
}
