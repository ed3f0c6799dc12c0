package replication

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
)

// Pages can arrive twice, late, or from a node other than their writer. Each change must count
// exactly once nevertheless.
//
// A row has the sum of all that its run has consumed under a key, so a merge adds only the
// difference from the row that this node has. Suppose that B has A's row with 30 tokens, and a
// page brings the row with 50 and seq 9. B adds 20 to its total, and a second copy of the page
// adds nothing. After B has collected the row, a late copy would look new, and add 50. B ignores
// it, because its vector of A's run covers seq 9.
//
// This relies on the invariant that the vector moves only after all entries that it covers are
// joined. If the store fails in the middle of a page, the vector stays, and the page comes again.
//
// A peer may relay the changes of a third node in the answer to a pull, so that they spread when
// that node is down. But a compromised peer could forge them. So this node refuses the relayed
// pages of a live run as long as the run's own node has sent a complete page within the last 3 s.
// doubt.go deals with the registers that this node misses in that way.
//
// A second copy of a register changes nothing, unless the node has dropped the tombstone of that
// value: the copy would then bring the deleted value back. A GapError says that changes before a
// page are missing, so that the node must pull. With Relayed, it only says that this node has
// skipped the page, and the rest of the answer still counts.

// MergePush is MergePushed, followed by Ack.
func (s *State) MergePush(now crdt.Instant, p *antientropy.Page) (antientropy.Ack, error) {
	if err := s.MergePushed(now, p); err != nil {
		return antientropy.Ack{}, err
	}
	return s.Ack(now), nil
}

// MergePushed merges a page that its sender pushed. A peer pushes only its own runs.
func (s *State) MergePushed(now crdt.Instant, p *antientropy.Page) error {
	if p.Run.Node != p.From {
		return s.reject(antientropy.ErrForeignOrigin)
	}
	if s.HasCollected(p.Run.Origin) {
		// Rows of a collected run are ignored; the error lets its process stop. The answer to
		// its next pull names the newer run, see answer.newerRun.
		return s.reject(antientropy.ErrCollected)
	}
	if err := s.mergePage(now, p, true); err != nil {
		return s.reject(err)
	}
	return nil
}

// HasCollected reports whether this node has collected a run, and therefore ignores its rows.
func (s *State) HasCollected(o crdt.Origin) bool {
	defer s.node.Read().End()
	return s.runs.isCollected(o)
}

// MergePulled merges a page of the answer to this replica's own pull. It may be of any run.
func (s *State) MergePulled(now crdt.Instant, p *antientropy.Page) error {
	err := s.mergePage(now, p, false)
	var gap *antientropy.GapError
	if err == nil || errors.As(err, &gap) && gap.Relayed {
		return err // every answer has relayed pages, and nothing is missing
	}
	return s.reject(err)
}

// mergePage joins a page. A page that it refuses adds no entry. If the store fails midway, some
// entries are joined, but the vector does not move.
func (s *State) mergePage(now crdt.Instant, p *antientropy.Page, pushed bool) error {
	if p.Cluster != s.opts.Cluster {
		return fmt.Errorf("%w %q", antientropy.ErrForeignCluster, p.Cluster)
	}
	if err := p.Check(); err != nil {
		return err
	}
	s.node.Clock.Observe(p.Clock, now.Wall)
	tx := s.node.Begin(now)
	defer tx.End()
	// A preface is a page at the start of an answer, whose registers follow again later. It only
	// lets the features decide whether this node may merge the rest of the answer; see preface.go.
	if !pushed && p.Session == antientropy.PrefaceSession {
		return s.askFeatures(tx, p, pushed)
	}
	// wasForgotten means that this node has collected the run so long ago that it has deleted the
	// run's description, too. The run looks new, but its rows are already in the totals.
	wasForgotten := s.forgotRun(tx, p.Run)
	if err := s.node.Store.Err(); err != nil { // also if the run's receipt could not be read
		return err
	}
	if err := s.admitPage(tx, p, pushed, wasForgotten); err != nil {
		// The answer may have left out writes that the registers of this page replace. noteRefused
		// keeps this node from relying on the vectors that the answer moves, until it has these
		// registers.
		if !pushed && p.Run.Origin != s.node.Run {
			s.noteRefused(tx, p)
		}
		return err
	}
	if err := s.askFeatures(tx, p, pushed); err != nil {
		return err
	}
	s.merging = true
	defer s.endPage(tx)
	s.learnRun(tx, p.Run)
	// p.Collected says that the sender has collected the run. admitPage lets a forgotten run pass
	// only with that flag. learnRun has just recorded the run as a new one, whose rows a later page
	// could add again, so mark it as collected.
	if p.Collected && wasForgotten {
		s.runs.collect(s.runs.all[p.Run.Origin])
	}
	if p.Collected || s.runs.isCollected(p.Run.Origin) {
		return s.mergeCollected(tx, p)
	}
	// Admit refuses a page if changes before it are missing, so that the vector never skips them.
	if err := s.recv.Admit(p); err != nil {
		if !pushed {
			s.noteRefused(tx, p)
		}
		// An empty page that is not the first of its session (AfterSeq > FromSeq) only ends that
		// session. This node has refused the earlier pages as relayed, and has learnt only since
		// then that the run is sealed. The page is refused either way. Relayed only lets the rest
		// of the answer count.
		if gap, ok := errors.AsType[*antientropy.GapError](err); ok && !pushed && len(p.Entries) == 0 && p.AfterSeq > p.FromSeq {
			gap.Relayed = true
		}
		return err
	}
	if slices.ContainsFunc(p.Entries, func(e crdt.Entry) bool { return e.Kind == crdt.KindRegister }) {
		if err := s.regs.RoomToMerge(); err != nil {
			return err
		}
	}
	m := s.mergerOf(tx, p)
	for i := range p.Entries {
		if i%bucket.PrefetchRows == 0 {
			s.buckets.Cells.Prefetch(p.Entries[i:])
		}
		if err := m.join(&p.Entries[i]); err != nil {
			return err // the store failed: the vector has not moved, so the page comes again
		}
	}
	if !pushed {
		// m.from.Known is the vector before this page, and join may have skipped registers that it
		// covers. If that part of the vector is in doubt, this node may lack them, and noteUnmerged
		// puts this answer in doubt, too. noteMove then keeps Known as the value on which this node
		// may rely; see doubt.go.
		s.noteUnmerged(tx, p, m.from.Known)
		s.doubts.noteMove(p, m.from.Known)
	}
	m.finish(p)
	return nil
}

func (s *State) endPage(tx commit.Tx) {
	s.merging = false
	s.resolveDoubts(tx)
	s.call(tx, func(h *Hooks) func(commit.Tx) { return h.AfterPage })
}

// Merging reports whether tx merges the entries of a page, so that Hooks.AfterPage will follow.
func (s *State) Merging(commit.Tx) bool { return s.merging }

// admitPage checks whether this node accepts the page's run from its sender.
func (s *State) admitPage(tx commit.Tx, p *antientropy.Page, pushed, wasForgotten bool) error {
	// A forgotten node may send nothing. Neither may a process that started after its node had
	// left. A member may still relay the changes of either.
	if s.former.forgotten[p.From] != 0 || p.Run.Node == p.From && s.former.refuses(p.Run) {
		return antientropy.ErrForgotten
	}
	if p.Run.Origin == s.node.Run {
		s.checkEcho(tx, p)
		return antientropy.ErrOwnOrigin
	}
	if run := s.runs.all[p.Run.Origin]; run != nil && !run.Sealed() && s.recv.NeedsNoRelay(p, tx.Now.Mono) {
		// A compromised member could forge rows of others, or seal their runs.
		return &antientropy.GapError{Origin: p.Run.Origin, Have: s.recv.Vector(p.Run.Origin).Seq, From: p.AfterSeq, Relayed: true}
	}
	// The rows would count a second time. A page that is marked as collected brings only registers.
	if !p.Collected && wasForgotten {
		if pushed {
			return antientropy.ErrCollected
		}
		return &antientropy.GapError{Origin: p.Run.Origin, From: p.AfterSeq, Relayed: true} // the rest of the answer counts
	}
	return s.admitNewRun(tx, p, pushed)
}

// finish moves the vector past a page whose entries were joined.
func (m *merger) finish(p *antientropy.Page) {
	s, o := m.s, p.Run.Origin
	before := s.recv.Vector(o)
	news := s.recv.Done(p)
	s.recv.NoteDirect(p, m.tx.Now.Mono)
	s.runs.noteIncomplete(o, p.LastSeq())
	if news {
		s.noteVector(o, before)
	}
	// heard ends the silence of a peer. While a peer is silent, a bucket holds back the share of
	// its refill that the peer may be spending, and the peer's rows are later charged against that
	// refill. A page of a sealed run says nothing about what its node consumes now, so it must not
	// end the silence before the rows of the newer run arrive. A page of a live run ends it if it
	// is complete, and either brings news or comes from the peer itself.
	direct := p.From == p.Run.Node
	if !s.runs.of(o).Sealed() && (news || p.Complete && direct) {
		m.heard(direct)
	}
	if m.peer != nil {
		s.followBacklog(m.tx, m.peer, 0)
	}
	s.stats.pages.Add(1)
}

// mergeCollected merges a page of a run that this node or the sender has collected. It joins only
// the registers, which refer to the run until a running process writes them again under its own.
//
// It adds no row, and does not move the vector. A run is collected when all members have its rows,
// so they are in this node's totals. A node that has missed them nevertheless, such as one that
// starts from an old backup, keeps a vector that shows the gap; see receipts.go.
//
// It skips two kinds of registers that may have been deleted here without a trace: those of a
// feature that drops old ones (Forgets), and those whose tombstones are kept only briefly
// (EndsEarly).
func (s *State) mergeCollected(tx commit.Tx, p *antientropy.Page) error {
	run := s.runs.all[p.Run.Origin]
	before := run.stage >= runCollected
	purged := run.stage == runPurged
	// A sealed run becomes due for collection here, too. A later stage stays as it is.
	run.on(peerCollectsRun)
	for i := range p.Entries {
		e := &p.Entries[i]
		// If this node had collected the run before this page, the register's feature knew the
		// register then, and may have dropped it since.
		if e.Kind != crdt.KindRegister || before && s.regs.Forgets(e.Key) {
			continue
		}
		// This node has had the register if its vector covers it. A purged run is a collected one
		// to which nothing here refers any more, so all its registers were replaced or dropped.
		merged := purged || e.Seq() <= s.recv.Vector(run.Origin).Seq
		if merged && s.regs.EndsEarly(e.Key) {
			continue // the sender may be a restored node, which has missed its deletion
		}
		reg := e.Register
		reg.Origin = run.Origin
		if err := s.regs.Join(tx, e.Key, reg); err != nil {
			return err
		}
		// A register refers to the run again, so a purged run goes back to being collected.
		run.on(registerComesBack)
	}
	return nil
}

// merger joins the entries of one page.
type merger struct {
	s    *State
	tx   commit.Tx
	from bucket.Source
	peer *peer // nil for an earlier run of this node
	news int   // rows that added something
}

func (s *State) mergerOf(tx commit.Tx, p *antientropy.Page) merger {
	run := s.runs.of(p.Run.Origin)
	m := merger{s: s, tx: tx, from: bucket.Source{
		Run: p.Run.Origin, Started: run.Started.WallMS(), Known: s.recv.Vector(p.Run.Origin).Seq, Peer: -1,
	}}
	if known := s.runs.all[p.Run.Origin]; known != nil {
		m.from.Dropped = known.dropped
	}
	if p.Run.Node != s.self {
		m.peer = s.peerOf(tx, p.Run.Node, p.Run.Name)
		m.from.Peer, m.from.Deferred = m.peer.index, s.deferring && !run.Sealed()
	}
	return m
}

// heard notes that this node knows all that the peer has consumed up to now, including the agents
// without a row in the page. The share of a failed peer is released, which means that the buckets
// no longer hold refill back for it; see peers.go. Hold undoes that. A relayed page (direct is
// false) does not show that the peer can be reached, so its share stays released.
func (m *merger) heard(direct bool) {
	if m.peer == nil {
		return
	}
	m.peer.facts.Heard.Store(m.tx.Now.Mono)
	m.peer.isIntroduced = true
	m.peer.lastHeard = m.tx.Now.Wall
	if direct && m.peer.state != PeerLeft {
		m.peer.facts.Hold()
	}
	m.s.countMembers()
}

// join merges one entry, so that it counts once however often it arrives.
func (m *merger) join(e *crdt.Entry) error {
	// Known is the vector before this page. An entry that it covers is late: it was merged before.
	// A repair is the exception: a consistency check has found its rows missing although the vector
	// covers them.
	late := !m.from.Repair && e.Seq() <= m.from.Known
	if late && e.Kind == crdt.KindCounter {
		// Join would add no tokens, but it creates the key. If the counter was deleted and its
		// tombstone has ended, it would exist again, with the value 0. live says that the key
		// exists.
		if _, live, err := m.s.buckets.Cells.Total(e.Kind, e.Key); err != nil || !live {
			return err
		}
	}
	if e.Kind != crdt.KindRegister {
		// Join applies the rule of the example above. If this node has a row of the run under the
		// key, Join adds only what the entry has beyond that row. If it has none, it ignores a late
		// entry as collected, and adds any other in full.
		news, err := m.s.buckets.Join(m.tx, &m.from, e)
		if news {
			m.news++
		}
		return err
	}
	if late && m.s.regs.EndsEarly(e.Key) {
		return nil // it was merged before, and the tombstone that has replaced it may have ended
	}
	m.s.node.RequestFull()
	reg := e.Register
	reg.Origin = m.from.Run
	return m.s.regs.Join(m.tx, e.Key, reg)
}

// Every known run is remembered for weeks, since its rows may arrive late. A peer could fill
// memory and disk with runs that do not exist, so the number of new runs per peer and time is
// limited: its own runs in pushes, and runs of any node in answers to pulls, which are many
// after a long absence. A run that is rejected arrives with a later pull.
const (
	runWindow        = 10 * time.Minute
	maxNewRunsPushed = 300 // a process that crashes every two seconds
	maxNewRunsPulled = 10_000
)

// newRunCount counts the new runs that one peer has sent within a window.
type newRunCount struct {
	since  int64 // mono ns
	pushed int
	pulled int
}

// admitNewRun applies the limit to the run of a page if it is new.
func (s *State) admitNewRun(tx commit.Tx, p *antientropy.Page, pushed bool) error {
	if s.runs.all[p.Run.Origin] != nil || p.Run.Origin == s.node.Run {
		return nil
	}
	t := s.newRuns[p.From]
	if tx.Now.Mono-t.since >= runWindow.Nanoseconds() {
		t = newRunCount{since: tx.Now.Mono}
	}
	n, most := &t.pulled, maxNewRunsPulled
	if pushed {
		n, most = &t.pushed, maxNewRunsPushed
	}
	if *n >= most {
		return fmt.Errorf("%w: %d within %v by node %s", antientropy.ErrTooManyRuns, most, runWindow, p.From)
	}
	*n++
	if s.newRuns == nil || len(s.newRuns) >= maxNewRunSenders {
		s.newRuns = make(map[crdt.NodeID]newRunCount) // invented node IDs must not stay
	}
	s.newRuns[p.From] = t
	return nil
}

// maxNewRunSenders bounds the number of peers whose runs are counted.
const maxNewRunSenders = 4096
