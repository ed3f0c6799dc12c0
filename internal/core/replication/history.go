package replication

import (
	"cmp"
	"math"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// A pull cannot bring rows that the peers have collected. A node that lacks some is too old, and
// must load a snapshot. Only the histories of two stores decide that, never the calendar: a cluster
// that was off for a year has collected nothing.

// ReadHistory returns the history of a store.
func ReadHistory(disk storage.Queries, self crdt.NodeID) (*antientropy.History, error) {
	runs, errRuns := disk.Runs()
	vectors, errVectors := disk.Vectors()
	collected, errCollected := disk.Collected()
	if err := cmp.Or(errRuns, errVectors, errCollected); err != nil {
		return nil, err
	}
	h := &antientropy.History{From: self}
	for _, o := range sortedKeys(runs) {
		_, isCollected := collected[o]
		h.Runs = append(h.Runs, antientropy.RunHistory{Run: runs[o], Vector: antientropy.Vector(vectors[o]), Collected: isCollected})
	}
	prefix := crdt.RegisterKey{Space: crdt.SpaceMember}.Encode()
	return h, disk.PeekRegisters(prefix, "", func(key string, reg crdt.Register) bool {
		if n, err := crdt.ParseNodeID(key[len(prefix):]); err == nil && !reg.Deleted {
			h.Former = append(h.Former, n)
		}
		return true
	})
}

// History returns the history of this replica's disk.
func (s *State) History() (*antientropy.History, error) {
	view, err := s.View()
	if err != nil {
		return nil, err
	}
	defer view.Release()
	h, err := ReadHistory(view.Queries, s.self)
	if err != nil {
		return nil, err
	}
	defer s.node.Read().End()
	for i := range h.Runs { // a peer can remind this node of a run that it has forgotten
		r := &h.Runs[i]
		r.Collected = r.Collected || r.Seq == 0 && s.runs.everyMemberHas(r.Origin)
	}
	return h, nil
}

// ReadVersion returns the version of a store, with the greatest seq for each collected run.
func ReadVersion(disk storage.Queries) (crdt.VersionVector, error) {
	vectors, errVectors := disk.Vectors()
	collected, errCollected := disk.Collected()
	version := make(crdt.VersionVector, len(vectors))
	for o, v := range vectors {
		if v.Seq > 0 {
			version[o] = v.Seq
		}
	}
	for o := range collected {
		version[o] = math.MaxUint64
	}
	return version, cmp.Or(errVectors, errCollected)
}

// Judge tells a peer how far it is behind this replica. If each of the two lacks what the other has
// collected, neither is too old: a snapshot would lose data, so an operator must choose.
func (s *State) Judge(now crdt.Instant, theirs *antientropy.History) (*antientropy.Verdict, error) {
	view, err := s.View()
	if err != nil {
		return nil, err
	}
	defer view.Release()
	ours, errHistory := ReadHistory(view.Queries, s.self)
	have, errVersion := ReadVersion(view.Queries)
	if err := cmp.Or(errHistory, errVersion); err != nil {
		return nil, err
	}
	v := &antientropy.Verdict{Have: have}
	if slices.Contains(ours.Former, theirs.From) {
		return v, nil // it has to start as a new node, which its first push tells it
	}

	seqs := make(crdt.VersionVector, len(theirs.Runs))
	for _, r := range theirs.Runs {
		seqs[r.Origin] = r.Seq
		tx := s.node.Begin(now)
		if s.forgotRun(tx, r.Run) {
			have[r.Origin] = math.MaxUint64
			v.TooOld = v.TooOld || !r.Collected && r.Seq > 0
		}
		tx.End()
	}
	v.TooOld = (v.TooOld || s.lacksCollected(theirs, ours)) && !s.lacksCollected(ours, theirs)

	for _, r := range ours.Runs {
		if r.Collected || v.Missing >= theirs.Count {
			continue
		}
		err := view.Index(r.Origin, seqs[r.Origin], func(uint64, crdt.Kind, string) bool {
			v.Missing++
			return v.Missing < theirs.Count
		})
		if err != nil {
			return nil, err
		}
	}
	return v, nil
}

// lacksCollected reports whether one store lacks rows that another one may have deleted.
func (s *State) lacksCollected(late, other *antientropy.History) bool {
	known := make(map[crdt.Origin]antientropy.RunHistory, len(late.Runs))
	newest := make(map[crdt.NodeID]crdt.HLC)
	for _, r := range late.Runs {
		known[r.Origin] = r
		newest[r.Node] = max(newest[r.Node], r.Started)
	}
	for _, n := range late.Former {
		newest[n] = math.MaxUint64
	}
	return slices.ContainsFunc(other.Runs, func(r antientropy.RunHistory) bool {
		has, isKnown := known[r.Origin]
		mayHaveForgotten := !isKnown && newest[r.Node] > r.Started
		if has.Collected || mayHaveForgotten {
			return false
		}
		if r.Collected {
			return has.Seq < cmp.Or(r.Seq, r.Final)
		}
		// The idle rows of other runs wait for each member, but not for its backups.
		idleSince := max(has.Stable, r.Started.WallMS())
		return late.Restored && has.Seq < r.Seq && r.Stable-idleSince >= s.opts.Idle.Milliseconds()
	})
}

// forgetBefore returns the time, in unix ms, before which a run must have ended for this node to
// delete its description.
func (s *State) forgetBefore(now crdt.Instant) int64 {
	return now.Proven() - 2*s.opts.ForgetAfter.Milliseconds()
}

// peerMayHave reports whether a live member may not have collected a run yet. After a long pause, a
// run can be old enough to forget as soon as it is collected, and that member would seem too old.
func (s *State) peerMayHave(tx commit.Tx, o crdt.Origin) bool {
	starting := tx.Now.Mono-s.startMono < s.opts.MessageLife.Nanoseconds()
	return slices.ContainsFunc(s.otherMembers(), func(n crdt.NodeID) bool {
		return starting || s.peers[n].state == PeerAlive && s.acks.Of(n, o) > 0
	})
}

// forgotRun reports whether a run is unknown because this node has collected it long ago. That is
// so if this node has long known that the run has ended. Its rows would then count a second time.
func (s *State) forgotRun(tx commit.Tx, run crdt.Run) bool {
	horizon := s.forgetBefore(tx.Now)
	if s.runs.all[run.Origin] != nil || run.Started.WallMS() >= horizon {
		return false
	}
	longKnown := func(learned int64) bool {
		return learned == s.startMono || tx.Now.Mono-learned >= s.opts.ForgetAfter.Nanoseconds()
	}
	if s.former.has(run.Node) && s.former.since(run.Node) < horizon && longKnown(s.former.learned[run.Node]) {
		return true
	}
	for _, later := range s.runs.all {
		if later.Node == run.Node && startedAfter(later.Run, run) && later.Started.WallMS() < horizon && longKnown(later.learned) {
			return true
		}
	}
	return false
}

// HandOverStored emits the changes of one of a node's own runs after a seq. The store must be at
// rest: no replica may have it open.
//
// The statement about ended tombstones stays behind, with the store that it describes. The statement
// may name runs that the peer has forgotten, so that the peer would refuse the page for good.
func HandOverStored(
	disk storage.Queries, head antientropy.Page, upto antientropy.Vector, emit func(*antientropy.Page) error,
) error {
	g := antientropy.Pager{Head: head, Emit: emit}
	statement := crdt.RegisterKey{Space: crdt.SpaceExpiry, Name: head.From.String()}.Encode()
	isStatement := func(kind crdt.Kind, key string) bool { return kind == crdt.KindRegister && key == statement }
	if _, err := addChanges(disk, &g, isStatement); err != nil {
		return err
	}
	return g.Close(upto.Seq, upto.Stable)
}
