package replication

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
)

// This file restores the changes that a node has lost through a bug or a disk fault, once a
// comparison with a peer has found them (comparison.go). A pull asks only for the changes beyond
// the vector, so it never brings a lost one again.
//
// The invariant is that a repair never restores what this node has collected on purpose. Suppose
// that A and B both have the vector 10 for a run of C, and that only A has C's row with seq 7 and
// 30 tokens. If B has lost that row, B must add the 30 tokens. If B has collected it, the total of
// its key still contains them, and they would count twice.
//
// A node collects all rows of a sealed run once every member has them, and single rows of any run
// once they have been idle for long enough.

// repair merges the entries of a peer's page that this node's vector covers, and that this node
// should therefore have. It returns the number of entries that were missing or older here. More
// than 0 means a bug or a disk fault.
func (s *State) repair(now crdt.Instant, p *antientropy.Page) (repaired int, err error) {
	if p.Cluster != s.opts.Cluster {
		return 0, s.reject(antientropy.ErrForeignCluster)
	}
	if err := p.Check(); err != nil {
		return 0, s.reject(err)
	}
	due := s.collectable(now).due
	tx := s.node.Begin(now)
	defer tx.End()
	// Only this process writes its own run. The rows of a run that is collected, or due for that,
	// are missing on purpose.
	if p.Run.Origin == s.node.Run || s.runs.isCollected(p.Run.Origin) || due[p.Run.Origin] {
		return 0, nil
	}
	// This node has collected by a later time than its clock shows. The checks of age below would
	// take those entries for lost.
	if s.clockWentBack(tx) {
		return 0, nil
	}
	// The run is live, and its own node is in contact with this one, so another node's copy of its
	// rows is not trusted. A comparison with the run's own node repairs them.
	if !s.runs.of(p.Run.Origin).Sealed() && s.recv.NeedsNoRelay(p, now.Mono) {
		return 0, nil
	}
	m := s.mergerOf(tx, p)
	// Repair makes the merge accept rows that the vector covers. They are not deferred, so the next
	// flush writes them.
	m.from.Repair, m.from.Deferred = true, false
	// The stable time of a run is the time, by its clock, up to which a node has all its changes.
	// Every node collects the rows that were idle by that time, also those of a sealed run. Take
	// the later of the peer's time and this node's.
	stable := max(p.Stable, s.recv.Vector(p.Run.Origin).Stable)
	before := s.regs.Stats().Written
	for i := range p.Entries {
		e := &p.Entries[i]
		// Known is this node's vector of the run. A later entry is not lost: the peer can have it
		// from a pull that is still incomplete.
		if e.Seq() > m.from.Known {
			continue
		}
		if e.Kind != crdt.KindRegister && bucket.Outdated(stable, &e.Row, s.buckets.Cells.RowLife(e.Kind, e.Key)) ||
			e.Kind == crdt.KindRegister && s.regs.MayBeCollected(tx, e.Key, &e.Register) {
			continue // collected, or about to be
		}
		if err := m.join(e); err != nil {
			return 0, err
		}
	}
	repaired = m.news + int(s.regs.Stats().Written-before)
	s.stats.repaired.Add(uint64(repaired))
	return repaired, nil
}

// noteDeletionTime keeps the time by which data may have been deleted from this store, also after
// the clock has gone back. Each flush calls it.
//
// A doubt about the clock does not lower that time. Suppose that a node has loaded the state of a
// peer on day 100, after a downtime of 60 days. Its own clock has proven only day 40, but its store
// already lacks what the peer has deleted by day 100.
func (s *State) noteDeletionTime(tx commit.Tx) {
	if s.clockWentBack(tx) {
		return
	}
	secondsSince := max(tx.Now.Wall-s.latestFlush.Proven(), 0) / 1000
	s.latestFlush = tx.Now
	s.latestFlush.Unproven = uint32(min(int64(tx.Now.Unproven), secondsSince))
}

// clockWentBack reports whether this node has collected by a much later time within the last day.
// Proven is the wall time of that flush without recent jumps of the clock, and deletions go by it.
func (s *State) clockWentBack(tx commit.Tx) bool {
	const slack, memory = 10 * time.Minute, 24 * time.Hour
	return tx.Now.Wall+slack.Milliseconds() < s.latestFlush.Proven() && tx.Now.Mono-s.latestFlush.Mono < memory.Nanoseconds()
}
