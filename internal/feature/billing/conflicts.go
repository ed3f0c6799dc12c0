package billing

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/claim"
)

// conflictWalk bounds how many claims one call of UsageConflicts reads.
const conflictWalk = 20_000

// UsageConflict is an event that nodes accepted with different contents, or that two nodes count.
type UsageConflict struct {
	Hash   string // of the event ID
	Claims []*claim.Event
}

// PlainHash returns the hash of the event ID, without the time that Hash may begin with.
func (c *UsageConflict) PlainHash() string { return claim.PlainHash(c.Hash) }

// UsageConflicts returns up to limit conflicts after the given one, as far as they are on the disk of this node. next is the
// value of after for the next call, or "" at the end; a page before that may be empty.
func (b *Ledger) UsageConflicts(now crdt.Instant, tenant, after string, limit int) (list []UsageConflict, next string, err error) {
	prefix := crdt.RegisterKey{Space: crdt.SpaceClaim, Tenant: tenant}.Encode()
	from := prefix
	if after != "" {
		from += after + "0" // after all names that continue with a slash
	}
	var same UsageConflict // the claims of one event
	read, last := 0, ""
	add := func() {
		if same.inConflict() {
			list = append(list, same)
		}
	}
	err = b.node.Store.Registers(prefix, from, func(key string, reg crdt.Register) bool {
		k, err := crdt.ParseRegisterKey(key)
		if err != nil {
			return true
		}
		id, node, ok := claim.ParseKey(k)
		c, readable := claim.DecodeEvent(node, &reg)
		if !ok || !readable || !reg.Visible(now.Wall) {
			return true
		}
		if id.Hash != same.Hash {
			add()
			last = same.Hash
			if read >= conflictWalk || len(list) >= limit {
				next, same = last, UsageConflict{}
				return false
			}
			same = UsageConflict{Hash: id.Hash}
		}
		read++
		same.Claims = append(same.Claims, c)
		return true
	})
	if next == "" {
		add()
	}
	return list, next, err
}

func (c *UsageConflict) inConflict() bool {
	counted := 0
	for _, e := range c.Claims {
		if e.Applied {
			counted++
		}
		if differ(e, c.Claims[0]) {
			return true
		}
	}
	return counted > 1
}

// differ reports whether two claims of one ID have different contents. An event without a time gets
// the time at which a node accepts it, so a settlement that a client repeats at a second node has
// two times. That is no difference, as it is none for a repetition at the same node.
func differ(a, b *claim.Event) bool {
	first, second := a.Event, b.Event
	if !statesTime(a) || !statesTime(b) {
		second.OccurredAt = first.OccurredAt
	}
	return first != second
}

// ownTimeMargin is how far the time that a node gives an event may be from the stamp of its claim.
// The stamp comes from a logical clock, which the clock of a peer can move ahead.
const ownTimeMargin = time.Minute

// statesTime reports whether the time of an event must have come from its caller.
func statesTime(c *claim.Event) bool {
	distance := c.At.WallMS() - int64(c.Event.OccurredAt)
	return distance < 0 || distance > ownTimeMargin.Milliseconds()
}
