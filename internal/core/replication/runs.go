package replication

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
)

// Each run has its own rows and its own seqs, and the invariant is that no process ever continues
// those of another one.
//
// Suppose that A pushes a row with 50 tokens and seq 10 to B, and crashes while its disk has the
// row with 40 tokens and seq 9. If A continued that run and admitted 5 more, it would send 45 with
// seq 10. B would keep the greater count, 50, although A has admitted 55. Instead, A's new run
// begins a row of its own with 5, and pulls the 50 from B.
//
// Each start thus leaves a run behind, which passes through the stages of runStage until nothing
// of it is left. A run is sealed when a newer run of the same node exists, or when its node has
// left or was forgotten. Silence does not seal a run, because its process may be cut off and still
// admit calls. collect.go decides when the rows of a sealed run may be deleted.

// Runs returns the descriptions of all known runs.
func (s *State) Runs() map[crdt.Origin]crdt.Run {
	defer s.node.Read().End()
	m := make(map[crdt.Origin]crdt.Run, len(s.runs.all))
	for o, run := range s.runs.all {
		m[o] = run.Run
	}
	return m
}

// runStage is how far the life of a run has come, as this node knows it.
type runStage uint8

const (
	runLive            runStage = iota // its process may write rows and registers
	runSealed                          // its process has ended
	runCollectedByPeer                 // a peer has collected it, so every member had all of its rows
	runCollected                       // this node deletes its rows and refuses late ones
	runPurged                          // no row or register refers to it any more; its description refuses late ones
)

// runEvent is what moves a run to its next stage.
type runEvent uint8

const (
	runEnds           runEvent = iota // the process, or its node, was replaced, left or was forgotten
	peerCollectsRun                   // a peer reports that it has collected the run
	runBecomesDue                     // no unknown row of the run can arrive any more
	runLosesLastEntry                 // a walk over the store found nothing of the run
	registerComesBack                 // a peer sent a register that refers to the run
)

// runTransitions has the next stage for each event. Other events leave a stage as it is.
var runTransitions = [...]map[runEvent]runStage{
	runLive:            {runEnds: runSealed},
	runSealed:          {peerCollectsRun: runCollectedByPeer, runBecomesDue: runCollected},
	runCollectedByPeer: {runBecomesDue: runCollected},
	runCollected:       {runLosesLastEntry: runPurged},
	runPurged:          {registerComesBack: runCollected},
}

// knownRun is what a node knows of one run.
type knownRun struct {
	crdt.Run
	stage runStage
	// learned is when this process first knew the run, mono ns.
	learned int64
	// sealedSeen is when this process first found the run sealed, mono ns.
	sealedSeen int64
	// incomplete is the last seq beyond the version vector: only the first pages of a session
	// have arrived. 0 = there is none.
	incomplete uint64
	// dropped is the greatest seq of its rows that this process has collected.
	dropped uint64
}

// on applies an event to the run, and reports whether its stage has changed.
func (u *knownRun) on(e runEvent) (moved bool) {
	next, moved := runTransitions[u.stage][e]
	if moved {
		u.stage = next
	}
	return moved
}

// runTable has all known runs of all nodes. The state lock guards it.
type runTable struct {
	current crdt.Origin           // the run of this process, which is never sealed here
	vectors *antientropy.Receiver // up to where each run is known
	all     map[crdt.Origin]*knownRun
	dirty   map[crdt.Origin]bool // descriptions to be written
	ended   map[crdt.Origin]bool // the last result of endedRuns
	// collected and purged are the runs that reached these stages since the last flush.
	collected, purged []crdt.Origin
}

func newRunTable(current crdt.Origin) runTable {
	return runTable{current: current, all: make(map[crdt.Origin]*knownRun), dirty: make(map[crdt.Origin]bool)}
}

// load takes a run from the store.
func (t *runTable) load(description crdt.Run, collected bool) {
	u := &knownRun{Run: description}
	if description.Sealed() {
		u.stage = runSealed
	}
	if collected {
		u.stage = runCollected
	}
	t.all[description.Origin] = u
}

// endedRuns returns the sealed runs, in a map that nobody changes. Call it before takeDirty.
func (t *runTable) endedRuns() map[crdt.Origin]bool {
	if t.ended == nil || len(t.dirty) > 0 {
		t.ended = make(map[crdt.Origin]bool)
		for o, run := range t.all {
			if run.Sealed() {
				t.ended[o] = true
			}
		}
	}
	return t.ended
}

// of returns the description of a run; the zero value if it is unknown.
func (t *runTable) of(o crdt.Origin) crdt.Run {
	if u := t.all[o]; u != nil {
		return u.Run
	}
	return crdt.Run{}
}

// stage returns the stage of a run; an unknown run counts as live.
func (t *runTable) stage(o crdt.Origin) runStage {
	if u := t.all[o]; u != nil {
		return u.stage
	}
	return runLive
}

// isCollected reports whether this node has begun to delete the rows of a run.
func (t *runTable) isCollected(o crdt.Origin) bool { return t.stage(o) >= runCollected }

// everyMemberHas reports whether all members had all rows of a run, since one of them has
// collected it.
func (t *runTable) everyMemberHas(o crdt.Origin) bool { return t.stage(o) >= runCollectedByPeer }

// learn takes a description from a peer or from this process, and reports whether it says
// something new.
func (t *runTable) learn(description crdt.Run) (changed bool) {
	u := t.all[description.Origin]
	if u == nil {
		u = &knownRun{Run: description}
		t.all[description.Origin] = u
	} else if u.Run, changed = u.Join(description); !changed {
		return false
	}
	if u.Sealed() {
		u.on(runEnds)
	}
	t.dirty[description.Origin] = true
	t.supersede(u)
	return true
}

// supersede seals the older of any two runs of a node, whichever of them was learnt last. The start
// of the newer run counts as the end of the older one. seal skips the run of this process: a
// process that finds a newer run of its own node must end instead; see Replaced.
func (t *runTable) supersede(learnt *knownRun) {
	for _, o := range sortedKeys(t.all) {
		older, newer := t.all[o], learnt
		if older.Node != learnt.Node || o == learnt.Origin {
			continue
		}
		if startedAfter(older.Run, newer.Run) {
			older, newer = newer, older
		}
		if !older.Sealed() {
			t.seal(older, newer.Started.WallMS())
		}
	}
}

// sealAll seals the runs of a node that left or was forgotten.
func (t *runTable) sealAll(n crdt.NodeID, at int64) {
	for _, u := range t.all {
		if u.Node == n && !u.Sealed() {
			t.seal(u, at)
		}
	}
}

// seal records that a run has ended at a time in unix ms. SealedAt is at least 1, because 0 means
// that the run is live. Final becomes the last seq of the run that this node has. When two
// descriptions of the run are joined, the greater Final wins.
//
// Sealing deletes nothing, and Final is only a lower bound. In the example, A seals its old run
// with Final 9, and still takes the row with seq 10 from B.
func (t *runTable) seal(u *knownRun, at int64) {
	if u.Origin == t.current {
		return
	}
	u.SealedAt = max(at, 1)
	u.Final = max(u.Final, t.vectors.Vector(u.Origin).Seq)
	u.on(runEnds)
	t.dirty[u.Origin] = true
}

// startedAfter orders the runs of a node. Two may have the same start, if a backup was
// restored and the clock went back.
func startedAfter(a, b crdt.Run) bool {
	return a.Started > b.Started || a.Started == b.Started && a.Origin > b.Origin
}

// noteIncomplete records that the entries of a run up to the seq last have arrived. If last is
// beyond the vector, the end of their session is still missing.
//
// Suppose that the vector is 9, and a session breaks off after a page with seq 12. All members may
// acknowledge 9, although only this node has that row. So incomplete stays 12 until the vector
// reaches 12, and keeps the members' agreement on 9 from making the run due; see runDue.
func (t *runTable) noteIncomplete(o crdt.Origin, last uint64) {
	u := t.all[o]
	if last = max(last, u.incomplete); last > t.vectors.Vector(o).Seq {
		u.incomplete = last
	} else {
		u.incomplete = 0
	}
}

// collect marks a run whose rows may be deleted, which the caller has checked with runDue. That
// becomes durable before the first row goes: after a restart that forgot what the members had
// agreed on, a consistency check would bring deleted rows back.
func (t *runTable) collect(u *knownRun) {
	if u.on(runBecomesDue) {
		// Final must cover all rows that this node deletes. A store without a record of the last
		// deleted seq uses Final instead, to tell that a peer lacks rows that no pull can bring;
		// see receipts.go. If the run was sealed with Final 9, and seq 10 has arrived since, a peer
		// with the vector 9 would otherwise seem to lack nothing.
		if have := t.vectors.Vector(u.Origin).Seq; have > u.Final {
			u.Final = have
			t.dirty[u.Origin] = true
		}
		u.incomplete = 0
		t.collected = append(t.collected, u.Origin)
	}
}

// purge marks a collected run to which nothing refers any more.
func (t *runTable) purge(o crdt.Origin) {
	if u := t.all[o]; u != nil && u.on(runLosesLastEntry) {
		t.purged = append(t.purged, o)
	}
}

// takeDirty returns the descriptions to be written. That of this process is written with
// its first row, so that a run without rows leaves nothing.
func (t *runTable) takeDirty(wroteRows bool) []crdt.Run {
	var runs []crdt.Run
	for o := range t.dirty {
		if o == t.current && !wroteRows {
			continue
		}
		runs = append(runs, t.of(o))
		delete(t.dirty, o)
	}
	return runs
}

// forget removes the descriptions of the purged runs that were sealed before an instant and that no
// peer needs, and returns those runs.
//
// An unknown run counts as live, so a late row of a forgotten run would be added to a total that
// already contains it. The store prevents that with a small record of the run, its receipt, which
// outlives the description; see forgotRun.
func (t *runTable) forget(before int64, needed func(crdt.Origin) bool) (forgotten []crdt.Origin) {
	for o, u := range t.all {
		if u.stage == runPurged && u.SealedAt < before && !needed(o) {
			forgotten = append(forgotten, o)
			delete(t.all, o)
			delete(t.dirty, o)
		}
	}
	slices.Sort(forgotten)
	return forgotten
}
