package hold

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// Any node may end a hold. Nodes do not coordinate before they act, so each writes only its own
// part of the hold, and a hold is the set of all parts. From the parts follows the target charge,
// which is what the hold must count for in its limits:
//
//	open                     the held amount, or the reported usage if that is more
//	settled or cancelled     the greatest usage that was reported to any node
//	expired                  as if open, or as if cancelled if Terms.Cancels is set
//
// The invariant is that nodes with the same parts derive the same target charge, in whichever
// order the parts have arrived, as long as they agree on whether the hold has expired.
//
// That holds because join keeps the latest state of each node's part, by the total order After, and
// because State and Used do not depend on the order of the parts: any settlement outranks any
// cancellation, and the usage is a maximum.
//
// Suppose that A opens a hold of 100 tokens. During a partition, B settles it with 60, and C
// cancels it. When the parts meet, the hold is settled on every node, and its target charge is 60.
// If the last write won instead, the cancellation could erase usage that B has confirmed.
//
// A part records what its node has booked, or added to its rows, for the hold. settle.go brings the
// sum of these amounts to the target charge.

// The times of holds.
const (
	MinTTL = time.Second
	MaxTTL = 24 * time.Hour
	// LeaseTTL is the lifetime of a lease. Callers renew a lease after a fifth of that time, so it
	// outlasts an outage of a minute, and the slot of a dead caller is free within two minutes.
	LeaseTTL = 100 * time.Second
	// SettleAfterExpiry is how long after its expiry a hold can still be settled.
	SettleAfterExpiry = 5 * time.Minute
)

// Times are the times of holds that must be the same in the whole cluster.
type Times struct {
	// Late is how long after its expiry a hold can still be settled. Default SettleAfterExpiry.
	Late time.Duration
	// Skew is the largest difference between the clocks of two nodes. Default 1 min.
	Skew time.Duration
	// Cut is the longest partition after which two settlements of one hold are still corrected.
	// Default 24 h.
	Cut time.Duration
}

// SetDefaults replaces zero values.
func (t *Times) SetDefaults() {
	for _, f := range []struct {
		field *time.Duration
		value time.Duration
	}{{&t.Late, SettleAfterExpiry}, {&t.Skew, time.Minute}, {&t.Cut, 24 * time.Hour}} {
		if *f.field == 0 {
			*f.field = f.value
		}
	}
}

// Errors of holds.
var (
	// ErrClosed reports a hold that was settled with another amount, or cancelled.
	ErrClosed = errkind.New(errkind.Conflict, "the hold is closed")
	// ErrCancelled is the ErrClosed of a cancelled hold.
	ErrCancelled = fmt.Errorf("%w: it was cancelled", ErrClosed)
	// ErrAgent reports a settlement that names the wrong agent.
	ErrAgent = errkind.New(errkind.Forbidden, "the hold belongs to another agent than the settlement names")
	// ErrExpired reports a hold that expired more than Times.Late ago.
	ErrExpired = errkind.New(errkind.Gone, "the hold expired too long ago to be settled")
	// ErrUsed reports a total that is lower than one reported before.
	ErrUsed = errors.New("less than was reported before: amounts are totals so far")
	// ErrEvicted reports a closed hold whose amounts this node no longer knows.
	ErrEvicted = errkind.New(ErrClosed, "the hold is closed: it was settled or cancelled, and this node has dropped its details to save memory")
	// ErrShare reports that the remaining room for open holds is kept for other tenants.
	ErrShare = errkind.New(ErrFull, "the tenant has used its share of the open holds on this node: settle or cancel holds, or give the node more memory")
	// ErrFull reports that this node has as many holds as it may that can still be settled.
	ErrFull = errkind.New(errkind.Unavailable, "too many open holds on this node: settle or cancel holds, or give the node more memory")
)

// State is the state of a hold.
type State uint8

// The states of a hold.
const (
	Open State = iota
	Settled
	Cancelled
	Expired
)

func (s State) String() string {
	return [...]string{"open", "settled", "cancelled", "expired"}[s]
}

// Terms are the facts that a hold is opened with. Every part repeats them, so that each part can
// be read alone.
type Terms struct {
	Opener        crdt.NodeID
	Tenant, Agent string
	Buckets       []string // keys of the buckets from which the tokens were taken
	MoneyBuckets  []string // keys of the buckets from which the money was taken
	Weighted      []Weighted
	Held          Amount
	Cancels       bool   // expiry returns the held amount; otherwise it counts as used
	Durable       bool   // answers about the hold wait for the disk
	Model         string // the model for which the amount was estimated; "" = the caller gave the amount
	Input         int64  // the input tokens of that estimate, µtok
	Marks         Marks  // only for Table.Open, which moves them into the ID

	// These are as in ratelimit.Request. Only the opener knows them, and only until it restarts.
	IsOpenCall bool
	Unreserved ratelimit.Unreserved
}

// Part is what one node states about a hold. Only that node changes it.
type Part struct {
	Node               crdt.NodeID
	Version            uint64
	Settled, Cancelled bool
	Late               bool   // the node ended the hold after its expiry, or saw it expire (see vacatePlace)
	Used               Amount // the total reported so far
	Expires            int64  // unix ms
	Booked             Amount // what the rows of the node contain for the hold
}

// After orders two states of one part. Two states have the same version only if the disk of the
// node went back in time; the order must be total nevertheless.
func (p *Part) After(o *Part) bool {
	switch {
	case p.Version != o.Version:
		return p.Version > o.Version
	case p.Settled != o.Settled:
		return p.Settled
	case p.Cancelled != o.Cancelled:
		return p.Cancelled
	case p.Used != o.Used:
		return p.Used.after(o.Used)
	case p.Expires != o.Expires:
		return p.Expires > o.Expires
	case p.Booked != o.Booked:
		return p.Booked.after(o.Booked)
	}
	return p.Late && !o.Late
}

// Hold is the join of the parts that this node knows.
type Hold struct {
	ID ID
	Terms
	Parts []Part

	// Memory for the usual hold: one part and one bucket.
	onePart   [1]Part
	oneBucket [1]string

	due          int64 // when it expires, mono ns: a step of the wall clock changes no expiry
	arrived      int64 // when this node opened the hold or learnt of it, mono ns; 0 for a closed hold from the archive
	at           int64 // when an open hold expires, or when an ended one may be forgotten, mono ns
	ended        bool
	pos          int // in Table.open
	agent        *agentHolds
	prev, next   *Hold // among the open holds of the agent
	groups       []string
	isEstimate   bool  // holdsEstimate when it began, because a renewal must not change the sums of its buckets
	ungrouped    bool  // new, and known to count in no group
	dirty        bool  // the own part waits for a flush
	flushedAt    int64 // when a flush last took the own part, mono ns
	uncorrected  bool  // the booked amounts differ from the target charge
	inCorrection bool  // listed in Table.corrections
	mayArchive   bool  // listed in Table.archivable

	unwrittenRetry *Retry // for the next segment

	charged Amount // what this node's rights to strict limits have paid for the hold; see custody.go
	tracked bool   // charged is set
}

// owner is the tenant and the agent of the hold. The key of the agent's own bucket begins with
// them, which saves an allocation.
func (h *Hold) owner() string {
	if n := len(h.Tenant) + 1 + len(h.Agent); len(h.oneBucket[0]) >= n {
		return h.oneBucket[0][:n]
	}
	return Owner(h.Tenant, h.Agent)
}

// Owner is the key by which a Table finds an agent: tenant 0x00 agent.
func Owner(tenant, agent string) string { return tenant + "\x00" + agent }

// Used is the greatest total that was reported to any node.
func (h *Hold) Used() (most Amount) {
	for i := range h.Parts {
		most = most.atLeast(h.Parts[i].Used)
	}
	return most
}

func (h *Hold) expires() (latest int64) {
	for i := range h.Parts {
		latest = max(latest, h.Parts[i].Expires)
	}
	return latest
}

// since returns the instant at which the hold took its amount from the buckets of this node, in
// mono ns. A bucket lowers a refund by the tokens that its refill has replaced since then.
//
// A closed hold from the archive has no such instant. It gets the latest possible one, after which
// nothing has been refilled, so its refund is not lowered.
func (h *Hold) since() int64 {
	if h.arrived == 0 {
		return math.MaxInt64 // Only a correction changes a closed hold, and it returns all that was booked twice.
	}
	return h.arrived
}

// State returns the state of the hold. A settlement takes precedence over a cancellation at
// another node.
func (h *Hold) State(mono int64) State {
	s := Open
	if mono >= h.due {
		s = Expired
	}
	for i := range h.Parts {
		switch {
		case h.Parts[i].Settled:
			return Settled
		case h.Parts[i].Cancelled:
			s = Cancelled
		}
	}
	return s
}

// targetCharge is the amount that the hold must contribute to consumption; see the table above. A
// hold of 100 with a reported usage of 60 counts 100 while it is open, and 60 once it is settled.
// With a usage of 130, it counts 130 in both states.
//
// classified keeps these totals. It only adds their split into classes of tokens, such as input and
// output, for limits that weigh them. Its second argument says whether the held amount still
// counts.
func (h *Hold) targetCharge(mono int64) Amount {
	used := h.Used()
	switch s := h.State(mono); {
	case s == Settled, s == Cancelled, s == Expired && h.Cancels:
		return h.classified(used, false)
	}
	return h.classified(h.Held.atLeast(used), true)
}

// AllBuckets returns the keys of the buckets from which the hold has taken.
func (h *Hold) AllBuckets() []string {
	keys := slices.Concat(h.Buckets, h.MoneyBuckets)
	for i := range h.Weighted {
		keys = append(keys, h.Weighted[i].Bucket)
	}
	return keys
}

// booked is the amount that the rows of all nodes contain for the hold.
func (h *Hold) booked() (sum Amount) {
	for i := range h.Parts {
		sum = sum.plus(h.Parts[i].Booked)
	}
	return sum
}

// part returns the part of a node, or nil.
func (h *Hold) part(n crdt.NodeID) *Part {
	for i := range h.Parts {
		if h.Parts[i].Node == n {
			return &h.Parts[i]
		}
	}
	return nil
}

// needPart returns the part of a node, which it adds if there is none. A new part has used and
// booked nothing, and repeats the latest expiry, so it changes nothing about the hold.
func (h *Hold) needPart(n crdt.NodeID) *Part {
	if p := h.part(n); p != nil {
		return p
	}
	h.Parts = append(h.Parts, Part{Node: n, Expires: h.expires()})
	return &h.Parts[len(h.Parts)-1]
}

// join takes the part of another node and reports whether it changed the hold.
func (h *Hold) join(in *Part) bool {
	have := h.part(in.Node)
	if have == nil {
		h.Parts = append(h.Parts, *in)
		return true
	}
	if !in.After(have) {
		return false
	}
	*have = *in
	return true
}

// inConflict reports whether two nodes ended the hold in different ways.
func (h *Hold) inConflict() bool {
	used := h.Used()
	var settled, cancelled bool
	for i := range h.Parts {
		p := &h.Parts[i]
		if p.Settled && p.Used.below(used) {
			return true
		}
		settled, cancelled = settled || p.Settled, cancelled || p.Cancelled
	}
	return settled && cancelled
}

// checkSettle returns an error if the hold cannot be settled with a total, and whether that was
// done before.
func (h *Hold) checkSettle(mono int64, late time.Duration, used Amount, final bool) (repeated bool, err error) {
	before := h.Used()
	switch s := h.State(mono); {
	case s == Settled && final && used == before:
		return true, nil
	case s == Settled:
		return false, fmt.Errorf("%w: it was settled", ErrClosed)
	case s == Cancelled:
		return false, ErrCancelled
	case h.tooLate(mono, late):
		return false, ErrExpired
	case used.below(before):
		return false, ErrUsed
	}
	return false, nil
}

// checkCancel is checkSettle for a cancellation.
func (h *Hold) checkCancel(mono int64, late time.Duration) (repeated bool, err error) {
	switch s := h.State(mono); {
	case s == Cancelled:
		return true, nil
	case s == Settled:
		return false, fmt.Errorf("%w: it was settled", ErrClosed)
	case h.tooLate(mono, late):
		return false, ErrExpired
	}
	return false, nil
}

func (h *Hold) tooLate(mono int64, late time.Duration) bool { return mono >= h.due+late.Nanoseconds() }

// corrector returns the node that corrects the booked amounts. That is the present node with the
// smallest ID among those that have acted on the hold after it was opened. Without one, it is the
// opener, and then the first present member. Nodes with the same view choose the same corrector.
//
// Only one node may correct, because each would book the whole difference. Suppose that A opens a
// hold of 100, and that B and C each settle it with 60 and book −40. The rows then show 20, and B
// books the missing 40. If C did so, too, they would show 100.
//
// members are in ascending order. The result is 0 if no node is present.
func (h *Hold) corrector(members []crdt.NodeID, present func(crdt.NodeID) bool) crdt.NodeID {
	var acted []crdt.NodeID
	for i := range h.Parts {
		// Another node has a part only if it has acted. The opener has one from the beginning, so
		// it counts only if it has ended the hold or reported usage.
		if p := &h.Parts[i]; p.Node != h.Opener || p.Settled || p.Cancelled || p.Used != (Amount{}) {
			acted = append(acted, p.Node)
		}
	}
	slices.Sort(acted)
	for _, list := range [][]crdt.NodeID{acted, {h.Opener}, members} {
		for _, n := range list {
			if present(n) {
				return n
			}
		}
	}
	return 0
}
