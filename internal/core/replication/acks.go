package replication

import (
	"math"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/commit"
)

// A node deletes rows, and confirms replicated writes, because its peers have acknowledged them.
// An acknowledgement must therefore survive a crash: it is the version vector on the disk, and
// never the one in memory.
//
// Suppose that B has merged the changes of A's run up to sequence number (seq) 20, and has stored
// them up to 10. B acknowledges 10. If B acknowledged 20 and then crashed, A would count on a copy
// of the changes 11 to 20 that no longer exists, and could later delete rows that B still lacks.
//
// To collect a run is to delete its rows after its process has ended, once every member has them
// all; see collect.go.

// Ack returns what this replica acknowledges: the version vector of its last flush.
func (s *State) Ack(now crdt.Instant) antientropy.Ack {
	tx := s.node.Begin(now)
	defer tx.End()
	return antientropy.Ack{From: s.self, Clock: s.node.Clock.Now(now.Wall), Durable: s.acknowledged(tx)}
}

// NoteAck records the acknowledgement of a peer, and what it shows about the peer's clock.
func (s *State) NoteAck(now crdt.Instant, a *antientropy.Ack) {
	s.node.Clock.Observe(a.Clock, now.Wall)
	tx := s.node.Begin(now)
	defer tx.End()
	if p := s.peers[a.From]; p != nil {
		s.followBacklog(tx, p, a.Durable[p.run])
		// skew is the peer's wall clock minus this node's wall clock, and clock is the peer's wall
		// clock minus this node's monotonic one, both in ms.
		p.skew = a.Clock.WallMS() - now.Wall
		p.clock = a.Clock.WallMS() - now.Mono/int64(time.Millisecond)
	}
	// The peer acknowledges a seq that this run has never given out, so it has merged forged rows.
	if a.Durable[s.node.Run] > s.own.seq {
		s.stats.echoes.Add(1)
	}
	s.acks.Record(a.From, a.Durable, now.Mono)
	s.contacted = true
}

// acknowledged returns the version vector on disk, without some runs. A missing run counts as seq
// 0, which never makes an agreement to collect it.
//
// The members collect a sealed run, whose process has ended, once they all acknowledge the same
// seq. So that seq must be all that this node has of the run. Suppose that all members have stored
// seq 10, and that only B also has a row with seq 12. If B acknowledged 10, the others would
// collect the run and refuse that row, and their totals would stay below B's.
//
// The result therefore leaves a run out in these cases:
//
//   - This node has rows beyond its vector, from a transfer that broke off (incomplete).
//   - The run is sealed, and the vector in memory (s.recv) is ahead of the disk. For a live run,
//     that is the normal state, and harmless, because nobody collects the run yet.
//   - This node has collected the run, and needs nothing more of it.
func (s *State) acknowledged(commit.Tx) crdt.VersionVector {
	out := make(crdt.VersionVector, len(s.runs.all))
	for o, seq := range s.durableVV {
		run := s.runs.all[o]
		if run == nil || run.incomplete == 0 && run.stage < runCollected && (s.recv.Vector(o).Seq <= seq || !run.Sealed()) {
			out[o] = seq
		}
	}
	return out
}

// knownUpTo returns the seq up to which this node knows a run. If any member has collected the run,
// every member had all of it, and the result is math.MaxUint64.
func (s *State) knownUpTo(_ commit.Tx, o crdt.Origin) uint64 {
	if s.runs.everyMemberHas(o) {
		return math.MaxUint64
	}
	return s.recv.Vector(o).Seq
}

// checkEcho looks for rows of this process's own run that it never wrote: only a
// forger, or a copy of the process's memory, can have made them.
func (s *State) checkEcho(_ commit.Tx, p *antientropy.Page) {
	if p.LastSeq() > s.own.seq || p.Upto > s.own.seq {
		s.stats.echoes.Add(1)
	}
}

// AllHave reports whether every member has the changes of a run up to a seq.
func (s *State) AllHave(_ commit.Tx, run crdt.Origin, seq uint64) bool {
	return s.acks.Min(run, s.otherMembers()) >= seq || s.runs.isCollected(run)
}

// CaughtUp reports whether this node has everything that the given members named in their last
// acknowledgements. If so, mono is the time, in mono ns, at which the oldest of these
// acknowledgements arrived.
func (s *State) CaughtUp(tx commit.Tx, members ...crdt.NodeID) (mono int64, ok bool) {
	return s.acks.Known(func(o crdt.Origin) uint64 { return s.knownUpTo(tx, o) }, members)
}

// AcknowledgedSince returns an instant, in mono ns, such that the given members have acknowledged
// everything that this node wrote before it. The result is math.MinInt64 while a member lacks
// changes of an earlier run of this node.
func (s *State) AcknowledgedSince(_ commit.Tx, members []crdt.NodeID) (mono int64) {
	// everyMemberHas says that some member has collected the run, after which it is no longer
	// acknowledged. Min returns the least seq that the members have acknowledged.
	for o, run := range s.runs.all {
		earlier := run.Node == s.self && o != s.node.Run && !s.runs.everyMemberHas(o)
		if earlier && s.acks.Min(o, members) < s.durableVV[o] {
			return math.MinInt64
		}
	}
	// followAcks turns the seq into the start of a flush that ends at or before that seq.
	return s.own.followAcks(s.acks.Min(s.node.Run, members))
}
