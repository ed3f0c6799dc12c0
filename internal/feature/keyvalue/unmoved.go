package keyvalue

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// When a counter moves to a floor, each node moves its own counts, as soon as it learns of the floor. A client may have seen those counts
// before, and must not see the counter shrink meanwhile. So the cells of the earlier epochs stay until the counter ends, and a read with a
// position adds the rows of the nodes that have no row in a later epoch.

// precedesFloor reports whether a cell belongs to a counter that has moved to a floor.
func (s *Store) precedesFloor(cell string) bool {
	k, _, err := parseCounterKey(cell)
	if err != nil {
		return false
	}
	reg, _, err := s.regs.Head(Key(k.Tenant, k.Name).Encode())
	s.checkRead(err)
	epoch := OldestEpoch(&reg)
	return isFloor(epoch) && k.Epoch < epoch
}

// mayAwaitMoves reports whether a key counts at a floor to which a member may have yet to move its counts.
func (s *Store) mayAwaitMoves(now crdt.Instant, reg *crdt.Register) bool {
	answered := *s.tombstones.answered.Load()
	return isFloor(EpochOf(reg, now.Wall)) && (reg.Seq == 0 || reg.Seq > answered[reg.Origin])
}

// epochsOf returns the epochs in which a key has a counter, the latest first.
func (s *Store) epochsOf(k crdt.RegisterKey) (epochs []crdt.HLC, err error) {
	cells, err := s.buckets.Cells.Keys(crdt.KindCounter, crdt.AgentPrefix(k.Tenant, k.Name))
	for _, cell := range cells {
		if ck, fraction, err := parseCounterKey(cell); err == nil && !fraction {
			epochs = append(epochs, ck.Epoch)
		}
	}
	slices.Sort(epochs)
	slices.Reverse(epochs)
	return epochs, err
}

// hasMoved reports whether this node has a row in a later epoch of a key. The register of a peer can name the earlier epoch again, until
// raiseEpoch corrects it.
func (s *Store) hasMoved(tx commit.Tx, k crdt.RegisterKey, from crdt.HLC) (bool, error) {
	epochs, err := s.epochsOf(k)
	if err != nil {
		return false, err
	}
	for _, epoch := range epochs {
		if epoch <= from {
			break
		}
		if _, counted, err := s.share(tx, k, epoch); counted || err != nil {
			return counted, err
		}
	}
	return false, nil
}

// addUnmoved adds the counts that other nodes have yet to move.
func (s *Store) addUnmoved(r *reading) error {
	k, tx := r.key, r.tx
	later := EpochOf(&r.seen.Register, r.now.Wall)
	epochs, err := s.epochsOf(k)
	if err != nil {
		return err
	}
	epochs = slices.DeleteFunc(epochs, func(epoch crdt.HLC) bool { return epoch >= later })
	if len(epochs) == 0 {
		return nil
	}
	if !r.locked { // no move may arrive between the reads
		return errNeedsLock
	}
	moved := map[crdt.NodeID]bool{s.node.ID: true}
	noteMoved := func(run crdt.Origin, _ crdt.Row) { moved[s.peers.NodeOf(tx, run)] = true }
	unmoved := func(run crdt.Origin) bool { return !moved[s.peers.NodeOf(tx, run)] }
	for _, epoch := range epochs {
		if _, err := s.buckets.Counters.Tally(counterKey(k.Tenant, k.Name, later), noteMoved); err != nil {
			return err
		}
		if _, err := s.buckets.Counters.Tally(counterKey(k.Tenant, k.Name, epoch), r.position.noteRow); err != nil {
			return err
		}
		share, counted, err := s.sumOfRuns(tx, k, epoch, unmoved)
		if err != nil {
			return err
		}
		if sum, inRange := r.entry.Decimal().plus(share); counted && inRange {
			r.setCounter(sum)
		}
		later = epoch
	}
	return nil
}
