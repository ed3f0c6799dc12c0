package replica

import (
	"math"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/register"
)

// The parts of holds reach the disk and the other nodes in registers, like everything else that is not a counter.

// seal adds what this node did about holds to the flush that begins: their parts, the rights that settled holds did not use, and
// their usage.
func (b *Holds) seal(tx commit.Tx) {
	// A node that begins with the state of this one reads only its limit, not that of its donor. A write would end an import too early.
	if b.table.BorrowsForgotten() && !b.peers.Importing(tx) {
		b.failIf(b.saveForgotten(tx))
	}
	b.table.WriteSegments(tx.Now, func(key crdt.RegisterKey, value []byte) {
		b.failIf(b.regs.Put(tx, key.Encode(), crdt.Register{Value: value}, register.Fresh|register.Quiet))
	})
	b.spendCharges(tx)
	b.buckets.Flusher.AdjustSpent(tx, b.table.TakeUsage())
}

// spendCharges applies the changed charges of holds to the rights of this node.
func (b *Holds) spendCharges(tx commit.Tx) {
	for _, c := range b.table.TakeCharges(b.buckets.Policies().Strict) {
		for _, key := range c.Buckets {
			b.failIf(b.buckets.SpendHoldRights(tx.Now, key, c.Diff.Tokens, c.Since))
		}
		for _, key := range c.MoneyBuckets {
			b.failIf(b.buckets.SpendHoldRights(tx.Now, key, c.Diff.Money, c.Since))
		}
	}
}

func (b *Holds) failIf(err error) {
	if err != nil {
		b.node.Store.Fail(err)
	}
}

// segmentChanged takes a register about holds from a peer or from the disk.
func (b *Holds) segmentChanged(tx commit.Tx, key crdt.RegisterKey, reg crdt.Register) {
	if hold.IsEvictedName(key.Name) {
		if b.table.MergeEvicted(tx.Now, reg.Value) != nil {
			b.regs.NoteUnreadable()
		}
		return
	}
	if !hold.IsForgottenName(key.Name) {
		if b.table.MergeSegment(tx.Now, key.Name, reg.Value) != nil {
			b.regs.NoteUnreadable()
		}
		for _, r := range b.table.TakeReturns() {
			opened := bucket.Opening{Since: r.Since, WallMS: r.OpenedMS}
			b.failIf(b.buckets.ObserveHoldReturn(tx.Now, r.Bucket, r.Amount, opened, reg.Version.WallMS()))
		}
		return
	}
	if _, ok := hold.DecodeForgotten(reg.Value); !ok {
		b.regs.NoteUnreadable()
	} else if b.table.Loaded() { // else loadForgotten reads the one that counts
		// The limit of a peer is its own: a hold may have expired by its clock and still be open here. But a node that began
		// with the state of another must store its own limit before it keeps a newer one of that node.
		if err := b.saveForgotten(tx); err != nil {
			b.node.Store.Fail(err) // the next start would use the limit of the peer
		}
	}
}

// correctionTimeout is how long a node waits for its peers after a start before it corrects holds: its own view is old.
const correctionTimeout = 10 * time.Second

// tick ends expired holds and corrects booked amounts.
func (b *Holds) tick(tx commit.Tx) {
	b.table.Expire(tx.Now.Mono)
	b.table.ForgetRetries(tx.Now.Wall)
	if !b.table.NeedsCorrection() || b.awaitsPeers(tx) {
		return
	}
	members, present := b.correctors(tx)
	b.table.Correct(tx.Now, holdRows{b}, members, present)
}

// correctors returns what the table needs to choose the node that corrects a hold.
func (b *Holds) correctors(tx commit.Tx) (members []crdt.NodeID, present func(crdt.NodeID) bool) {
	members = append(b.peers.Others(tx), b.node.ID)
	slices.Sort(members)
	return members, func(n crdt.NodeID) bool { return b.present(tx, n) }
}

// awaitsPeers reports whether a member has not been heard since the start.
func (b *Holds) awaitsPeers(tx commit.Tx) bool {
	return tx.Now.Mono-b.startMono < correctionTimeout.Nanoseconds() && slices.ContainsFunc(b.peers.Others(tx), func(n crdt.NodeID) bool {
		heard, _, _ := b.peers.Heard(tx, n)
		return heard <= b.startMono
	})
}

// present reports whether a node can correct a hold.
func (b *Holds) present(tx commit.Tx, n crdt.NodeID) bool {
	heard, alive, member := b.peers.Heard(tx, n)
	return n == b.node.ID || member && (alive || tx.Now.Mono-heard < correctionTimeout.Nanoseconds())
}

// forget forgets ended holds as soon as this node knows what the other members did to them, and they know what was done here: a
// member that does not know it would correct the rows again, and nobody would be left to reverse that.
func (b *Holds) forget(tx commit.Tx) {
	members := b.peers.Others(tx)
	heard, known := b.peers.CaughtUp(tx, members...)
	if !known {
		heard = math.MinInt64
	}
	b.table.Forget(tx.Now.Mono, min(heard, tx.Now.Mono), b.peers.AcknowledgedSince(tx, members))
}

func (b *Holds) examineSegment(_, key string, reg crdt.Register) func(commit.Tx) error {
	var first hold.ID
	if !hold.IsEvictedName(key) { // The first bytes of such a page could look like a recent ID.
		first = hold.FirstID(reg.Value)
	}
	return func(tx commit.Tx) error { return b.collectSegment(tx, key, first) }
}

// collectSegment deletes a segment if all its holds are forgotten here, and every member has it or they expired so long ago that it
// makes no difference.
func (b *Holds) collectSegment(tx commit.Tx, key string, first hold.ID) error {
	if b.table.Has(first) || first.MayAnswerRetries(tx.Now.Wall) {
		return nil // the usual case, which need not read the segment
	}
	reg, found, err := b.regs.Get(key)
	if err != nil || !found {
		return err
	}
	k, err := crdt.ParseRegisterKey(key)
	if err != nil {
		return nil // written by a newer version
	}
	inUse, outdated := b.table.SegmentInUse(tx.Now, k.Name, reg.Value)
	if inUse || !outdated && !b.peers.AllHave(tx, reg.Origin, reg.Seq) {
		return nil
	}
	if err := b.saveForgotten(tx); err != nil {
		return err
	}
	err = b.table.WriteEvicted(func(key crdt.RegisterKey, value []byte) error {
		return b.regs.Put(tx, key.Encode(), crdt.Register{Value: value}, register.Quiet)
	})
	if err != nil {
		return err
	}
	return b.regs.Drop(tx, key, reg)
}

func (b *Holds) segmentForgotten(tx commit.Tx, k crdt.RegisterKey, reg crdt.Register) bool {
	return b.table.SegmentForgotten(tx.Now, k.Name, reg.Value)
}

// saveForgotten stores the expiry up to which holds are forgotten. The segments of those holds must be dropped in the same flush.
func (b *Holds) saveForgotten(tx commit.Tx) error {
	expires, unsaved := b.table.UnsavedForgotten()
	if !unsaved {
		return nil
	}
	err := b.regs.Put(tx, hold.ForgottenKey(b.node.ID).Encode(), crdt.Register{Value: hold.EncodeForgotten(expires)}, register.Quiet)
	if err != nil {
		return err
	}
	if b.buckets.Policies().Strict {
		b.table.KeepPlaces(tx.Now.Mono)
	}
	b.table.ForgottenSaved()
	return nil
}

// loadForgotten reads the expiry up to which holds were forgotten before this start. A node that began with the state
// of a donor uses that of the donor until it has its own.
func (b *Holds) loadForgotten(commit.Tx) error {
	own, found, err := b.node.Store.Register(hold.ForgottenKey(b.node.ID).Encode())
	if err != nil {
		return err
	}
	borrowed := false
	if !found {
		var donor crdt.NodeID
		if donor, borrowed, err = b.node.Store.Donor(); err != nil {
			return err
		}
		if borrowed {
			if own, _, err = b.node.Store.Register(hold.ForgottenKey(donor).Encode()); err != nil {
				return err
			}
		}
	}
	expires, _ := hold.DecodeForgotten(own.Value)
	b.table.FinishLoading(expires, !borrowed)
	return nil
}

// MayCome reports whether an unknown hold may still arrive from a peer: it was opened a moment ago, or a moment before its node was
// heard for the last time.
func (b *Holds) MayCome(now crdt.Instant, id hold.ID) bool {
	const moment = 10 * time.Second
	age := time.Duration(now.Wall-id.Opened()) * time.Millisecond
	if age < -moment || age > hold.MaxTTL {
		return false
	}
	tx := b.node.Begin(now)
	defer tx.End()
	opener := b.peers.NodeOf(tx, id.Run())
	if opener == 0 {
		return age < moment // its node may have started just now
	}
	heard, _, member := b.peers.Heard(tx, opener)
	return member && age-time.Duration(now.Mono-heard) < moment
}

// News returns a channel that is closed when parts of holds arrive from peers.
func (b *Holds) News() <-chan struct{} {
	defer b.node.Read().End()
	return b.table.Changed()
}
