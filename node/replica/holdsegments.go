package replica

import (
	"math"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/hold"
)

// The parts of holds reach the disk and the other nodes in registers, like everything else that is not a counter.

// sealHolds stages what this node did about holds since the last flush. Called with the merge lock held, as the flush
// begins.
func (b *holdBook) sealHolds(now Instant) {
	b.buckets.holds.WriteSegments(now, func(key crdt.RegisterKey, value []byte) {
		b.stage(now, key.Encode(), crdt.Register{Value: value, Version: b.clock.Now(now.Wall), Writer: b.self, Origin: b.run}, true, false)
	})
}

// segmentChanged takes a register about holds from a peer or from the disk. Called with the merge lock held.
func (b *holdBook) segmentChanged(now Instant, key crdt.RegisterKey, reg crdt.Register) {
	if !hold.IsForgottenName(key.Name) {
		if b.buckets.holds.MergeSegment(now, key.Name, reg.Value) != nil {
			b.counters.unreadable.Add(1)
		}
		return
	}
	if _, ok := hold.DecodeForgotten(reg.Value); !ok {
		b.counters.unreadable.Add(1)
	} else if b.buckets.holds.Loaded() { // else loadForgottenHolds reads the one that counts
		// The limit of a peer is its own: a hold may have expired by its clock and still be open here. But a node that began
		// with the state of another must store its own limit before it keeps a newer one of that node.
		if err := b.saveForgottenHolds(now); err != nil {
			b.store.Fail(err) // the next start would use the limit of the peer
		}
	}
}

// tickHolds ends expired holds and corrects booked amounts. Called with the merge lock held.
func (b *holdBook) tickHolds(now Instant) {
	b.buckets.holds.Expire(now.Mono)
	if !b.buckets.holds.NeedsCorrection() || b.members.awaitsPeers(now) {
		return
	}
	members := append(b.members.otherMembers(), b.self)
	slices.Sort(members)
	b.buckets.holds.Correct(now, holdRows{b.buckets}, members, func(n crdt.NodeID) bool { return b.members.correctsHolds(now, n) })
}

// correctionPatience is how long a node waits for its peers after a start before it corrects holds: its own view is old.
const correctionPatience = 10 * time.Second

// awaitsPeers reports whether a member has not been heard since the start.
func (rep *replication) awaitsPeers(now Instant) bool {
	if now.Mono-rep.startMono >= correctionPatience.Nanoseconds() {
		return false
	}
	for n, p := range rep.peers {
		if !rep.former.has(n) && p.facts.Heard.Load() <= rep.startMono {
			return true
		}
	}
	return false
}

// correctsHolds reports whether a node is present, so that it can correct a hold.
func (rep *replication) correctsHolds(now Instant, n crdt.NodeID) bool {
	if n == rep.self {
		return true
	}
	p := rep.peers[n]
	if p == nil || rep.former.has(n) {
		return false
	}
	return p.state == PeerAlive || now.Mono-p.facts.Heard.Load() < correctionPatience.Nanoseconds()
}

// forgetHolds forgets ended holds as soon as this node knows what the other members did to them, and they know what was
// done here: a member that does not know it would correct the rows again, and nobody would be left to reverse that. Called
// with the merge lock held.
func (b *holdBook) forgetHolds(now Instant) {
	members := b.members.otherMembers()
	heard, known := b.members.acks.Known(b.members.knownUpTo, members)
	if !known {
		heard = math.MinInt64
	}
	b.buckets.holds.Forget(now.Mono, min(heard, now.Mono), b.members.acknowledgedSince(members))
}

// segmentSeen is a segment that a walk over the registers has met, with the first of its holds.
type segmentSeen struct {
	key   string
	first hold.ID
}

// collectSegment deletes a segment if all its holds are forgotten here, and every member has it or they expired so long ago
// that it makes no difference. Called with the merge lock held.
func (b *holdBook) collectSegment(now Instant, s segmentSeen, members []crdt.NodeID) error {
	if b.buckets.holds.Has(s.first) {
		return nil // the usual case, which need not read the segment
	}
	reg, found, err := b.register(s.key)
	if err != nil || !found {
		return err
	}
	k, err := crdt.ParseRegisterKey(s.key)
	if err != nil {
		return nil //nolint:nilerr // written by a newer version
	}
	inUse, outdated := b.buckets.holds.SegmentInUse(now, k.Name, reg.Value)
	if inUse || !outdated && b.members.acks.Min(reg.Origin, members) < reg.Seq && !b.members.runs.isCollected(reg.Origin) {
		return nil
	}
	if err := b.saveForgottenHolds(now); err != nil {
		return err
	}
	return b.dropRegister(s.key, reg)
}

// segmentOver reports whether a register is a segment that may have been deleted here while a peer still has it.
func (b *holdBook) segmentOver(now Instant, key string, reg *crdt.Register) bool {
	k, err := crdt.ParseRegisterKey(key)
	return err == nil && k.Space == crdt.SpaceHold && b.buckets.holds.SegmentForgotten(now, k.Name, reg.Value)
}

// saveForgottenHolds puts the expiry up to which holds are forgotten into the next flush. Called with the merge lock held,
// which must not be released before the segments of those holds are dropped.
func (b *holdBook) saveForgottenHolds(now Instant) error {
	expires, unsaved := b.buckets.holds.UnsavedForgotten()
	if !unsaved {
		return nil
	}
	name := hold.ForgottenKey(b.self).Encode()
	have, _, err := b.register(name)
	if err != nil {
		return err
	}
	if b.buckets.policies.Load().Strict {
		b.buckets.holds.KeepPlaces(now.Mono)
	}
	b.buckets.holds.ForgottenSaved()
	b.stage(now, name, crdt.Register{
		Value: hold.EncodeForgotten(expires), Version: b.clock.NowAfter(now.Wall, have.Version), Writer: b.self, Origin: b.run,
	}, true, false)
	return nil
}

// loadForgottenHolds reads the expiry up to which holds were forgotten before this start. A node that began with the state
// of a donor uses that of the donor until it has its own.
func (b *holdBook) loadForgottenHolds() error {
	own, found, err := b.store.Register(hold.ForgottenKey(b.self).Encode())
	if err != nil {
		return err
	}
	borrowed := false
	if !found {
		var donor crdt.NodeID
		if donor, borrowed, err = b.store.Donor(); err != nil {
			return err
		}
		if borrowed {
			if own, _, err = b.store.Register(hold.ForgottenKey(donor).Encode()); err != nil {
				return err
			}
		}
	}
	expires, _ := hold.DecodeForgotten(own.Value)
	b.buckets.holds.FinishLoading(expires, !borrowed)
	return nil
}

// HoldMayCome reports whether an unknown hold may still arrive from a peer: it was opened a moment ago, or a moment before
// its node was heard for the last time.
func (rep *replication) HoldMayCome(now Instant, id hold.ID) bool {
	const moment = 10 * time.Second
	age := time.Duration(now.Wall-id.Opened()) * time.Millisecond
	if age < -moment || age > hold.MaxTTL {
		return false
	}
	rep.merge.Lock()
	defer rep.merge.Unlock()
	run := rep.runs.all[id.Run()]
	if run == nil {
		return age < moment // its node may have started just now
	}
	p := rep.peers[run.Node]
	if p == nil || rep.former.has(run.Node) {
		return false
	}
	silent := time.Duration(now.Mono - p.facts.Heard.Load())
	return age-silent < moment
}

// HoldNews returns a channel that is closed when parts of holds arrive from peers.
func (b *holdBook) HoldNews() <-chan struct{} {
	b.merge.Lock()
	defer b.merge.Unlock()
	return b.buckets.holds.Changed()
}
