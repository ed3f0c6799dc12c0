package replica

import (
	"bytes"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/claim"
	"github.com/openclaw/clawd/node/hold"
)

// Registers have no index by expiry, so walks over their keys find those that can be deleted. Claims and holds end as fast as
// clients create them. A walk therefore keeps pace in two ways: it examines at least as many registers as were written, and it
// continues while it finds much garbage, as Redis does for expired keys.
const (
	walkBatch    = 250    // registers per step; the merge lock is held while its garbage is deleted
	walkPerRound = 1000   // registers that each walk examines in a round, beyond those that were written
	walkToFill   = 20_000 // the same for the walk that fills an incomplete expiry queue
	// muchGarbage is the number of deletions per step above which a walk continues.
	muchGarbage = walkBatch / 4
)

// registerWalk is the position of a walk over one space of registers.
type registerWalk struct {
	space     byte // 0 = all spaces without a walk of their own
	from      string
	owed      int      // registers to examine before the walk pauses
	running   bool     // it takes part in the present round
	lastClaim claim.ID // the claims of an ID are adjacent
}

// registerWalks has a walk for each space of short-lived registers, so that a large space does not delay the others. The merge
// lock guards owed and running; the rest has one caller at a time.
type registerWalks [4]registerWalk

func newRegisterWalks() registerWalks {
	return registerWalks{{}, {space: crdt.SpaceClaim}, {space: crdt.SpaceOnce}, {space: crdt.SpaceHold}}
}

// of returns the walk that examines a register.
func (ws *registerWalks) of(key string) *registerWalk {
	for i := range ws {
		if ws[i].space == key[0] {
			return &ws[i]
		}
	}
	return &ws[0]
}

// next returns a walk of the present round, or nil if the round has ended.
func (ws *registerWalks) next() *registerWalk {
	for i := range ws {
		if ws[i].running {
			return &ws[i]
		}
	}
	return nil
}

// CollectRegisters takes one step of a round: it deletes tombstones that are old enough and known to every member, and finds
// expired values, old segments of holds and claims that may be decided. more reports that the round has further steps; the
// next call after the last one begins a new round.
func (r *Replica) CollectRegisters(now Instant) (more bool, err error) {
	r.merge.Lock()
	if r.walks.next() == nil {
		r.beginRound(now)
	}
	scan := registerScan{walk: r.walks.next(), now: now, expiry: Instant{Wall: r.expiryTime(now), Mono: now.Mono}}
	r.merge.Unlock()
	if err := scan.read(r); err != nil {
		return false, err
	}
	r.merge.Lock()
	defer r.merge.Unlock()
	droppedBefore := r.dropped
	if err := r.collectScanned(&scan); err != nil {
		return false, err
	}
	w := scan.walk
	if w.owed = max(w.owed-walkBatch, 0); scan.ended {
		w.owed = 0
	}
	// Deletions wait in memory for a flush. They must leave room for writes, also if the disk is full.
	busy := w.owed > 0 || r.dropped-droppedBefore > muchGarbage
	w.running = busy && !scan.ended && r.roomForRegisters(r.opts.WaitingBytes/4) == nil
	return r.walks.next() != nil, nil
}

// beginRound starts all walks. Called with the merge lock held.
func (r *Replica) beginRound(now Instant) {
	for i := range r.walks {
		r.walks[i].running = true
		r.walks[i].owed += walkPerRound
	}
	if !r.expiring.complete {
		r.walks[0].owed += walkToFill
	}
	r.forgetHolds(now)
	r.settleCorrections(now)
}

// registerScan is what a step of a walk has found.
type registerScan struct {
	walk        *registerWalk
	now, expiry Instant
	ended       bool     // the walk begins anew
	expired     []string // keys of values that become tombstones
	outdated    []foundRegister
	segments    []segmentSeen
	contested   []claim.ID // that several nodes claim
}

type foundRegister struct {
	key string
	reg crdt.Register
}

// read examines the next registers of the walk.
func (s *registerScan) read(r *Replica) error {
	w, prefix, left := s.walk, "", walkBatch
	if w.space != 0 {
		prefix = string(w.space)
	}
	for skipped := true; skipped; {
		skipped = false
		err := r.store.PeekRegisters(prefix, w.from, func(key string, reg crdt.Register) bool {
			if skipped = r.walks.of(key) != w; skipped {
				w.from = string(key[0] + 1)
				return false
			}
			w.from = key + "\x00"
			s.add(r, key, reg)
			left--
			return left > 0
		})
		if err != nil {
			return err
		}
	}
	if s.ended = left > 0; s.ended {
		w.from, w.lastClaim = "", claim.ID{}
	}
	return nil
}

func (s *registerScan) add(r *Replica, key string, reg crdt.Register) {
	if id, _, ok := parseClaim(key); ok {
		if id == s.walk.lastClaim {
			s.contested = append(s.contested, id)
		}
		s.walk.lastClaim = id
	}
	switch {
	case isSegment(key):
		s.segments = append(s.segments, segmentSeen{key, hold.FirstID(reg.Value)})
	case isExpiredValue(s.expiry.Wall, key, &reg):
		s.expired = append(s.expired, key)
	case r.expired(s.expiry, key, &reg), isClaim(key) && r.expired(s.now, key, &reg):
		reg.Value = bytes.Clone(reg.Value)
		s.outdated = append(s.outdated, foundRegister{key, reg})
	}
}

// collectScanned acts on what a step has found. Called with the merge lock held.
func (r *Replica) collectScanned(s *registerScan) error {
	for _, key := range s.expired {
		r.expiring.add(s.expiry.Wall, key)
	}
	if s.ended && s.walk.space == 0 {
		r.expiring.walked()
	}
	members := r.otherMembers()
	if err := r.dropOutdated(s.now, s.outdated, members); err != nil {
		return err
	}
	for _, segment := range s.segments {
		if err := r.collectSegment(s.now, segment, members); err != nil {
			return err
		}
	}
	// The end of a membership decides claims, too, and may have been learned after them.
	for _, id := range s.contested {
		if err := r.resolve(s.now, id); err != nil {
			return err
		}
	}
	return nil
}
