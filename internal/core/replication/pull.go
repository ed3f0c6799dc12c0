package replication

import (
	"cmp"
	"io"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// Pushes can be lost, and a node that was down has missed them all. A pull repairs both: the
// asking node sends its version vector, and the peer answers with the latest state of every row
// and register that has changed since, whichever node wrote it.
//
// Suppose that A has crashed after its seq 12. B has stored all of A's changes, and C has them up
// to 10. The changes 11 and 12 raised the same row, from 5 to 7 and then to 9. C pulls from B,
// which sends one entry, the row with 9 tokens, and ends the session at 12.
//
// The invariant is that the asking node has everything up to the seq at which a session ends, or
// later writes that have replaced it. So the peer reads the entries and the vectors from one view,
// or snapshot, of its store. If B read the row before it had stored change 12, and the vector
// afterwards, C would move to 12 with a row of 7, and would never ask again.
//
// An answer has these parts, in this order:
//
//  1. the description of a newer run of the asking node, if there is one;
//  2. the preface; see preface.go;
//  3. the registers that still refer to collected runs;
//  4. the changes of all other runs, the sealed ones first;
//  5. the own rows that are not on the disk yet; see publish.go.
//
// An answer has one session for each run. Its last page also has the stable time, up to which the
// receiver then has all changes, by the clock of the run. An offer is a run that an answer may
// include. It is incomplete if this node has entries of the run beyond its vector, as after a
// session that broke off, or if the vector is in doubt, because a write that it covers may be
// missing; see doubt.go.

// PullRequest asks for everything that this replica lacks. It names collected runs as long as
// their vectors are kept, since registers may refer to them, but does not acknowledge them.
func (s *State) PullRequest(now crdt.Instant) *antientropy.Pull {
	tx := s.node.Begin(now)
	defer tx.End()
	return &antientropy.Pull{
		Cluster: s.opts.Cluster, Run: s.runs.of(s.node.Run), Clock: s.node.Clock.Now(now.Wall),
		Have: s.certainVersion(tx), Durable: s.acknowledged(tx),
	}
}

// AnswerPull emits the pages that the asking replica lacks, of all runs, from one view of
// synced state. emit must not keep a page's entries.
func (s *State) AnswerPull(now crdt.Instant, q *antientropy.Pull, emit func(*antientropy.Page) error) error {
	if q.Cluster != s.opts.Cluster {
		return s.reject(antientropy.ErrForeignCluster)
	}
	s.NoteAck(now, &antientropy.Ack{From: q.Run.Node, Clock: q.Clock, Durable: q.Durable})
	tx := s.node.Begin(now)
	if s.former.refuses(q.Run) {
		tx.End()
		return s.reject(antientropy.ErrForgotten)
	}
	s.learnRun(tx, q.Run)
	if q.Run.Node != s.self {
		s.peerOf(tx, q.Run.Node, q.Run.Name) // a member from now on: collection waits for it
	}
	known := s.offers(tx)
	s.hurryFor(tx, q)
	tx.End()

	a := answer{s: s, now: now, q: q, emit: emit}
	if err := a.newerRun(known); err != nil {
		return err
	}
	if err := a.open(); err != nil {
		return err
	}
	defer a.view.Release()
	if err := a.preface(known); err != nil {
		return err
	}
	for i := range known {
		if o := &known[i]; o.stage >= runCollected && o.run.Origin != q.Run.Origin {
			if err := a.collectedRun(o); err != nil {
				return err
			}
		}
	}
	var sent []*offer
	for i := range known {
		o := &known[i]
		v, listed := a.vectors[o.run.Origin]
		if o.run.Origin == q.Run.Origin || o.stage >= runCollected {
			continue // its own run, or answered above
		}
		// There is nothing new if the view has no vector of the run, or the replica's vector is
		// later. With equal vectors, the run still gets an empty page, which brings the stable
		// time.
		//
		// An incomplete offer is sent even then. Suppose that this node has the vector 10 of A, and
		// also A's change 14, which has replaced a write of B. The answer moves the replica's
		// vector of B past that write, which the view no longer has. So a replica with the vector
		// 12 of A needs change 14.
		if nothingNew := !listed || q.Have[o.run.Origin] > v.Seq; nothingNew && !o.incomplete {
			continue
		}
		// If this node has deleted rows that the asking replica lacks, it leaves the run out. The
		// replica's vector would otherwise pass those rows, and hide their loss.
		if dropped, err := a.hasDroppedMore(o); err != nil {
			return err
		} else if !dropped {
			sent = append(sent, o)
		}
	}
	if err := a.runs(sent); err != nil {
		return err
	}
	return s.sendUnstored(now, q, emit)
}

// offer is a run of which this replica may have something.
type offer struct {
	run        crdt.Run
	stage      runStage
	incomplete bool // there are rows beyond its vector, or rows and no vector
}

// offers lists the known runs, the sealed ones first. A page of a live run tells the receiver that
// the silence of its node has ended. The rows of that node's earlier runs must arrive before, so
// that they can claim the refill which the receiver's buckets gave up during the silence.
func (s *State) offers(commit.Tx) []offer {
	list := make([]offer, 0, len(s.runs.all))
	for _, run := range s.runs.all {
		seq := s.recv.Vector(run.Origin).Seq
		doubted := s.doubts.limit(run.Origin, seq) < seq
		list = append(list, offer{run: run.Run, stage: run.stage, incomplete: run.incomplete != 0 || doubted})
	}
	slices.SortFunc(list, func(a, b offer) int {
		if a.run.Sealed() != b.run.Sealed() {
			if a.run.Sealed() {
				return -1
			}
			return 1
		}
		return cmp.Compare(a.run.Origin, b.run.Origin)
	})
	return list
}

// answer is the answer to one pull.
type answer struct {
	s       *State
	now     crdt.Instant
	q       *antientropy.Pull
	emit    func(*antientropy.Page) error
	view    *storage.SyncedView
	vectors map[crdt.Origin]storage.Vector // of the view
}

// open takes the view from which the answer is read.
func (a *answer) open() (err error) {
	if a.view, err = a.s.View(); err != nil {
		return err
	}
	if a.vectors, err = a.view.Vectors(); err != nil {
		a.view.Release()
	}
	return err
}

// newerRun sends the description of the newest run of the asking node, if that is another
// one. All nodes take the asking process for dead, so it must stop. The newer run may have
// written nothing by which the process would learn of it.
func (a *answer) newerRun(known []offer) error {
	newest := a.q.Run
	for i := range known {
		if run := known[i].run; run.Node == a.q.Run.Node && startedAfter(run, newest) {
			newest = run
		}
	}
	if newest.Origin == a.q.Run.Origin {
		return nil
	}
	page := a.s.pageOf(a.now, newest, a.q.Have[newest.Origin])
	page.AfterSeq = page.FromSeq
	return a.emit(&page)
}

// collectedRun tells the asking replica that this node has collected a run. That replica would
// otherwise wait for this node to acknowledge the run. collectedRun also sends the registers that
// still refer to the run. A node that never knew the run would otherwise lack them until they are
// republished, and for ever if the node that must republish them were lost.
func (a *answer) collectedRun(o *offer) error {
	have, asked := a.q.Have[o.run.Origin]
	// Nothing of a purged run is left, so a replica that does not name it needs nothing.
	if o.stage == runPurged && !asked {
		return nil
	}
	head := a.s.pageOf(a.now, o.run, have)
	head.Collected = true
	g := a.s.pager(head, a.emit)
	// Send only the registers, because the rows are about to be deleted. Ending the session at
	// have, with the stable time 0, leaves the replica's vector where it is. A replica that has not
	// named the run hears of it only if there are registers.
	found, err := a.add(&g, crdt.KindRegister)
	if err != nil || !found && !asked {
		return err
	}
	return g.Close(have, 0)
}

// lacks reports whether the asking replica may lack entries of a run.
func (a *answer) lacks(o *offer) bool {
	return a.q.Have[o.run.Origin] < a.vectors[o.run.Origin].Seq || o.incomplete
}

// runs sends the changes of several runs. No session with entries ends before the entries of all
// runs are sent.
//
// Suppose that A has written k=1 with its seq 5, and B has overwritten it. The view has k only
// among B's changes. If A's session ended at 5, and the connection broke before B's entries, the
// replica would claim A's change 5 with neither value. So Pause sends A's entries without the last
// page, which follows after B's entries. doubt.go covers a replica that refuses B's pages.
func (a *answer) runs(list []*offer) error {
	var open []*antientropy.Pager
	for i, o := range list {
		// The session can end at once if it has no entries, because it then does not move the
		// vector. It can also end if no later run has any, because those of the earlier runs are
		// sent.
		if !a.lacks(o) || !slices.ContainsFunc(list[i+1:], a.lacks) {
			if err := a.run(o, a.vectors[o.run.Origin]); err != nil {
				return err
			}
			continue
		}
		g := a.s.pager(a.s.pageOf(a.now, o.run, a.q.Have[o.run.Origin]), a.emit)
		// The kind 0 selects both rows and registers.
		if _, err := a.add(&g, 0); err != nil {
			return err
		}
		if err := g.Pause(); err != nil {
			return err
		}
		open = append(open, &g)
	}
	for _, g := range open {
		if err := a.close(g); err != nil {
			return err
		}
	}
	return nil
}

// run sends the changes of a run that the asking replica lacks. If it lacks nothing, an empty
// page says so.
func (a *answer) run(o *offer, v storage.Vector) error {
	head := a.s.pageOf(a.now, o.run, a.q.Have[o.run.Origin])
	if head.FromSeq < v.Seq || o.incomplete {
		g := a.s.pager(head, a.emit)
		if _, err := a.add(&g, 0); err != nil {
			return err
		}
		return a.close(&g)
	}
	head.AfterSeq = head.FromSeq
	head.Upto = v.Seq
	head.Stable = v.Stable
	head.Complete = true
	return a.emit(&head)
}

// close ends a session at this node's vector of the run, or at the asking replica's vector if that
// is later. The session may have had entries beyond both, but they do not count: this node may lack
// changes in between. With the vector 10 and a further entry 14, a replica that had 8 ends at 10,
// and one that had 12 stays at 12.
func (a *answer) close(g *antientropy.Pager) error {
	v := a.vectors[g.Head.Run.Origin]
	return g.Close(max(v.Seq, a.q.Have[g.Head.Run.Origin]), v.Stable)
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K {
	keys := make([]K, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// A node that leaves permanently hands over what it wrote, since no node can pull from it later.

// CanInherit reports whether a member has stored all changes of a version that the cluster could
// lose when this node leaves. These are the changes of this node, and the changes of failed and
// former members, which this node may be the last to have.
//
// A member acknowledges nothing of a run of which it has a broken transfer. If the writer has failed,
// that may last. So history, unless it is nil, also says what the member has on its disk.
func (s *State) CanInherit(member crdt.NodeID, version crdt.VersionVector, history *antientropy.History) bool {
	tx := s.node.Read()
	defer tx.End()
	for run, seq := range version {
		writer := s.peers[s.runs.of(run).Node] // nil for the runs of this node
		isWithItsWriter := writer != nil && writer.state == PeerAlive
		isStored := history != nil && slices.ContainsFunc(history.Runs, func(r antientropy.RunHistory) bool {
			return r.Origin == run && r.Seq >= seq
		})
		if !isWithItsWriter && !isStored && !s.Acknowledged(tx, member, run, seq) {
			return false
		}
	}
	return true
}

// Owes reports whether a member has yet to acknowledge something that this node has written,
// in this run or an earlier one.
func (s *State) Owes(to crdt.NodeID) bool {
	tx := s.node.Read()
	defer tx.End()
	return slices.ContainsFunc(s.offers(tx), func(o offer) bool { return s.owes(tx, to, &o) })
}

func (s *State) owes(_ commit.Tx, to crdt.NodeID, o *offer) bool {
	run := o.run.Origin
	if o.run.Node != s.self || o.stage >= runCollectedByPeer {
		return false
	}
	// Of an earlier run, this node has written what its disk has. The present run counts up to the
	// last seq that it has pushed.
	wrote := s.durableVV[run]
	if run == s.node.Run {
		wrote = s.own.pushed
	}
	return s.acks.Of(to, run) < wrote
}

// HandOver emits the changes of this node's runs that a member has not acknowledged, as if the
// member had pulled from its last acknowledgement. Unlike an answer, it has no changes of other
// nodes, not even those that have replaced a write of this node. emit must not keep a page's
// entries.
func (s *State) HandOver(now crdt.Instant, to crdt.NodeID, emit func(*antientropy.Page) error) error {
	q := antientropy.Pull{Have: make(crdt.VersionVector)}
	tx := s.node.Begin(now)
	owed := slices.DeleteFunc(s.offers(tx), func(o offer) bool { return !s.owes(tx, to, &o) })
	for _, o := range owed {
		q.Have[o.run.Origin] = s.acks.Of(to, o.run.Origin)
	}
	tx.End()
	a := answer{s: s, now: now, q: &q, emit: emit}
	if err := a.open(); err != nil {
		return err
	}
	defer a.view.Release()
	for i := range owed {
		if err := a.run(&owed[i], a.vectors[owed[i].run.Origin]); err != nil {
			return err
		}
	}
	return nil
}

// View returns a view of the state that is synced to the disk. The caller releases it.
func (s *State) View() (*storage.SyncedView, error) { return s.synced.Acquire(s.node.Store) }

// WriteSnapshot streams everything that an empty node needs to start with the state of this
// replica. Cells, registers, runs, index and vectors come from one view of synced state, since
// they must agree with each other.
func (s *State) WriteSnapshot(w io.Writer) error {
	view, err := s.View()
	if err != nil {
		return err
	}
	defer view.Release()
	return storage.Export(view.View, w)
}
