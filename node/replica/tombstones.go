package replica

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/claim"
)

// dropOutdated deletes registers that every member has, unless they still mean something.
func (gc *garbageCollector) dropOutdated(now Instant, found []foundRegister, members []crdt.NodeID) error {
	for _, f := range found {
		if gc.values.isEpoch(f.key, f.reg) || gc.claims.decides(now, f.key) {
			continue
		}
		if gc.members.acks.Min(f.reg.Origin, members) >= f.reg.Seq || gc.members.runs.isCollected(f.reg.Origin) {
			if err := gc.dropRegister(f.key, f.reg); err != nil {
				return err
			}
		}
	}
	return nil
}

// dropRegister has the next flush delete a register, unless it was written since the walk
// has seen it. Called with the merge lock held, so that no write comes in between.
func (s *registerStore) dropRegister(key string, seen crdt.Register) error {
	have, found, err := s.register(key)
	if err != nil || !found || !have.Equal(seen) {
		return err
	}
	s.regs.mu.Lock()
	defer s.regs.mu.Unlock()
	if _, busy := s.regs.get(key); !busy {
		s.regs.put(&registerWrite{key: key, reg: seen, drop: true})
		s.dropped++
	}
	return nil
}

// expired reports whether a register is a tombstone, or a value that expired, and old enough
// to be deleted once every member has it. A claim has no effect any more once it expires.
func (s *registerStore) expired(now Instant, key string, reg *crdt.Register) bool {
	cut := now.Wall - s.opts.Tombstones.Milliseconds()
	if isClaim(key) {
		cut = now.Wall
	}
	if reg.ExpiresAt != 0 {
		return reg.ExpiresAt < cut
	}
	return reg.Deleted && reg.Version.WallMS() < cut
}

func isSegment(key string) bool { return key[0] == crdt.SpaceHold }

// isShortLived reports whether a register belongs to a claim or to holds, which end all the
// time.
func isShortLived(key string) bool { return isClaim(key) || isSegment(key) }

// isEpoch reports whether a deleted or expired register is the epoch of a counter, deleted
// or live, which nodes would not find without it.
func (kv *keyValues) isEpoch(key string, reg crdt.Register) bool {
	k, err := crdt.ParseRegisterKey(key)
	if err != nil || k.Space != crdt.SpaceKV {
		return !claim.IsSpace(k.Space) // control registers are few and stay
	}
	if reg.Meta == counterTombstone && reg.Deleted {
		return true
	}
	_, live, err := kv.counterValue(k.Tenant, k.Name, reg.Version)
	return live || err != nil
}
