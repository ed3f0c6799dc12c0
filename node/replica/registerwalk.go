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
	maxWalkSteps = 4000   // per round, so that a large backlog does not delay the other walks
	// muchGarbage is the number of deletions per step above which a walk continues.
	muchGarbage = walkBatch / 4
)

// registerWalk is the position of a walk over one space of registers.
type registerWalk struct {
	space     byte // 0 = all spaces without a walk of their own
	from      string
	owed      int      // registers to examine before the walk pauses
	steps     int      // steps left in the present round
	lastClaim claim.ID // the claims of an ID are adjacent
}

// registerWalks has a walk for each space of short-lived registers, so that a large space does not delay the others. The merge
// lock guards owed and steps; the rest has one caller at a time.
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
		if ws[i].steps > 0 {
			return &ws[i]
		}
	}
	return nil
}

// CollectRegisters takes one step of a round: it deletes tombstones that are old enough and known to every member, and finds
// expired values, old segments of holds and claims that may be decided. more reports that the round has further steps; the
// next call after the last one begins a new round.
func (gc *garbageCollector) CollectRegisters(now Instant) (more bool, err error) {
	gc.merge.Lock()
	if gc.walks.next() == nil {
		gc.beginRound(now)
	}
	scan := registerScan{walk: gc.walks.next(), now: now, expiry: Instant{Wall: gc.members.expiryTime(now), Mono: now.Mono}}
	gc.merge.Unlock()
	if err := scan.read(gc); err != nil {
		return false, err
	}
	gc.merge.Lock()
	defer gc.merge.Unlock()
	droppedBefore := gc.dropped
	if err := gc.collectScanned(&scan); err != nil {
		return false, err
	}
	w := scan.walk
	if w.owed = max(w.owed-walkBatch, 0); scan.ended {
		w.owed = 0
	}
	// Deletions wait in memory for a flush. They must leave room for writes, also if the disk is full.
	busy := w.owed > 0 || gc.dropped-droppedBefore > muchGarbage
	if w.steps--; !busy || scan.ended || gc.roomForRegisters(gc.opts.WaitingBytes/4) != nil {
		w.steps = 0
	}
	return gc.walks.next() != nil, nil
}

// beginRound starts all walks. Called with the merge lock held.
func (gc *garbageCollector) beginRound(now Instant) {
	for i := range gc.walks {
		gc.walks[i].steps = maxWalkSteps
		gc.walks[i].owed += walkPerRound
	}
	if !gc.values.expiring.complete {
		gc.walks[0].owed += walkToFill
	}
	gc.holdBook.forgetHolds(now)
	gc.claims.reviewCorrections(now)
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
func (s *registerScan) read(gc *garbageCollector) error {
	w, prefix, left := s.walk, "", walkBatch
	if w.space != 0 {
		prefix = string(w.space)
	}
	for skipped := true; skipped; {
		skipped = false
		err := gc.store.PeekRegisters(prefix, w.from, func(key string, reg crdt.Register) bool {
			if skipped = gc.walks.of(key) != w; skipped {
				w.from = string(key[0] + 1)
				return false
			}
			w.from = key + "\x00"
			s.add(gc, key, reg)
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

func (s *registerScan) add(gc *garbageCollector, key string, reg crdt.Register) {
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
	case gc.expired(s.expiry, key, &reg), isClaim(key) && gc.expired(s.now, key, &reg):
		reg.Value = bytes.Clone(reg.Value)
		s.outdated = append(s.outdated, foundRegister{key, reg})
	}
}

// collectScanned acts on what a step has found. Called with the merge lock held.
func (gc *garbageCollector) collectScanned(s *registerScan) error {
	for _, key := range s.expired {
		gc.values.expiring.add(s.expiry.Wall, key)
	}
	if s.ended && s.walk.space == 0 {
		gc.values.expiring.walked()
	}
	members := gc.members.otherMembers()
	if err := gc.dropOutdated(s.now, s.outdated, members); err != nil {
		return err
	}
	for _, segment := range s.segments {
		if err := gc.holdBook.collectSegment(s.now, segment, members); err != nil {
			return err
		}
	}
	// The end of a membership decides claims, too, and may have been learned after them.
	for _, id := range s.contested {
		if err := gc.resolve(s.now, id); err != nil {
			return err
		}
	}
	return nil
}
