package hold

import (
	"crypto/sha256"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
)

// A client sends a retry key with each reservation, so that it can repeat the request after a
// timeout, at any node. The hold carries that key and the first answer in the segment that has its
// opening. Both thus reach the disk and the peers with the hold, and cost no record of their own.
// The memory has only an index from the key to that segment.
//
// The invariant is that at most one unused hold stays open for a key. Suppose that A opens a hold
// of 100 tokens, and a partition hides both its answer and its segment. The client repeats the
// request at B, which opens another one. When the segments meet, every node takes the earlier ID
// for the original, and one of the two holds ends; see duplicates.go. Without that, the second hold
// would take a slot of concurrency, and count as 100 used tokens when it expires.
//
// A key that no hold carries has a claim instead, which is a register of its own; see package
// claim. Such a claim wins against a carried key, because its node may not look for duplicates
// among the holds.
//
// A hold whose ID lacks the compact mark carries no key; see id.go.

// RetryLife is how long after its opening a hold answers for its retry key.
const RetryLife = 10 * time.Minute

// maxRetryAnswer bounds the answer that a hold carries.
const maxRetryAnswer = 64 << 10

// RetryKey stands for a retry key of a tenant.
type RetryKey [16]byte

// RetryKeyOf returns the RetryKey for the hash by which claims name a key.
func RetryKeyOf(tenant, hash string) RetryKey {
	var space [2 * crdt.MaxNameBytes]byte
	sum := sha256.Sum256(append(append(append(space[:0], tenant...), 0), hash...))
	return RetryKey(sum[:len(RetryKey{})])
}

// Retry is what a repetition of a reservation needs.
type Retry struct {
	Key    RetryKey
	Digest [16]byte // of the request
	Answer []byte   // empty if the opener has withdrawn the key
}

func (r *Retry) append(b []byte) []byte {
	return crdt.AppendBytes(append(append(b, r.Key[:]...), r.Digest[:]...), r.Answer)
}

// readRetry returns an answer that is a part of the input.
func readRetry(d *crdt.Reader) *Retry {
	r := new(Retry)
	for _, field := range [][]byte{r.Key[:], r.Digest[:]} {
		for i := range field {
			field[i] = d.Byte()
		}
	}
	r.Answer = d.Bytes(maxRetryAnswer)
	return r
}

// MayAnswerRetries reports whether a hold is of the kind and the age to answer for a retry key.
func (id ID) MayAnswerRetries(wall int64) bool {
	return id.IsCompact() && wall < id.Opened()+RetryLife.Milliseconds()
}

// carrier is the hold that carries a key.
type carrier struct {
	opener  crdt.NodeID
	segment uint32 // its number in the run that has opened the hold; 0 until it is written
	id      ID
}

func (c *carrier) retryEnd() int64 { return c.id.Opened() + RetryLife.Milliseconds() }

// retryIndex finds the carriers of keys. It has one map for the holds of each retrySpan, so that
// it forgets keys by dropping a whole map.
type retryIndex struct {
	spans []retrySpanKeys
	count int
}

const retrySpan = 2 * time.Minute

type retrySpanKeys struct {
	end  int64 // unix ms; its holds were opened before that
	keys map[RetryKey]carrier
}

func (x *retryIndex) get(key RetryKey) (c carrier, found bool) {
	for i := range x.spans {
		if c, found = x.spans[i].keys[key]; found {
			return c, true
		}
	}
	return c, false
}

func (x *retryIndex) remove(key RetryKey) {
	for i := range x.spans {
		if _, found := x.spans[i].keys[key]; found {
			delete(x.spans[i].keys, key)
			x.count--
		}
	}
}

// add takes a key that the index lacks. A hold from the future, by the clock of its opener, counts
// as opened now, so that wrong clocks cannot add spans.
func (x *retryIndex) add(wall int64, key RetryKey, c carrier) {
	span := retrySpan.Milliseconds()
	end := (min(c.id.Opened(), wall)/span + 1) * span
	i := slices.IndexFunc(x.spans, func(s retrySpanKeys) bool { return s.end == end })
	if i < 0 {
		i = 0 // Most lookups that succeed are for the newest span.
		x.spans = slices.Insert(x.spans, i, retrySpanKeys{end, make(map[RetryKey]carrier)})
	}
	x.spans[i].keys[key] = c
	x.count++
}

// ForgetRetries frees the memory of the keys whose time is over.
func (t *Table) ForgetRetries(wall int64) {
	x := &t.retries
	x.spans = slices.DeleteFunc(x.spans, func(s retrySpanKeys) bool {
		isOver := wall >= s.end+RetryLife.Milliseconds()
		if isOver {
			x.count -= len(s.keys)
		}
		return isOver
	})
}

// MayCarry reports whether a hold that was just opened can carry its retry key. If not, the key
// needs a claim. The hold must be dirty, so that the key gets into the segment with its opening.
// The answer must not be empty, because that would mean a withdrawal. MaxEnded, the number of ended
// holds that the table remembers, also bounds the index: a node carries no new key while its index,
// which has the keys of all nodes, is that large.
func (t *Table) MayCarry(id ID, r *Retry) bool {
	h := t.byID[id]
	isUnwritten := h != nil && h.dirty
	return isUnwritten && t.retries.count < t.MaxEnded && len(r.Answer) > 0 && len(r.Answer) <= maxRetryAnswer
}

// Carry adds a retry key to a hold for which MayCarry is true. The table keeps r.
func (t *Table) Carry(now crdt.Instant, id ID, r *Retry) {
	t.byID[id].unwrittenRetry = r
	t.noteRetry(now, r, carrier{opener: t.Node, id: id})
}

// Withdraw forgets the key of an own hold, on all nodes, and cancels the hold unless it is in use.
// A repetition then opens a new hold.
func (t *Table) Withdraw(now crdt.Instant, rows Rows, key RetryKey, id ID) error {
	h := t.find(id)
	if h == nil {
		return nil
	}
	isUnused := h.IsUnused(now.Mono)
	// change makes the hold dirty even if it is in use, so that a segment takes the withdrawal to
	// the peers.
	if err := t.change(now, rows, h, func(p *Part) { p.Cancelled = p.Cancelled || isUnused }); err != nil {
		return err
	}
	if isUnused {
		t.stats.Cancelled++
	}
	h.unwrittenRetry = &Retry{Key: key}
	t.noteRetry(now, h.unwrittenRetry, carrier{opener: t.Node, id: id})
	return nil
}

// IsUnused reports whether a hold is open, and nobody has reported any usage for it.
func (h *Hold) IsUnused(mono int64) bool { return h.State(mono) == Open && h.Used() == Amount{} }

// noteRetry takes the key of a hold into the index, and notes a duplicate that concerns this node.
//
// An ID begins with the time of its opening, so all nodes order two holds of a key in the same way,
// whichever arrives first. Suppose that A opens a hold at 10:00, and B opens one with the same key:
//
//   - At 10:03, which is within RetryLife, both holds are for one call. The index keeps A's hold,
//     and B's hold is the duplicate. A and B note the pair, and other nodes note nothing.
//   - At 10:12, the key has been used again for a new call. The index keeps B's hold, and neither
//     hold is a duplicate.
func (t *Table) noteRetry(now crdt.Instant, r *Retry, in carrier) {
	have, found := t.retries.get(r.Key)
	// An empty answer withdraws the key of its hold. Neither a withdrawal nor a hold that the index
	// already has adds anything.
	if found && have.id == in.id && len(r.Answer) == 0 {
		t.retries.remove(r.Key)
	}
	if len(r.Answer) == 0 {
		t.pairs.forgetDuplicate(in.id)
	}
	if found && have.id == in.id || len(r.Answer) == 0 {
		return
	}
	if found {
		earlier, later := have, in
		if in.id.compare(have.id) < 0 {
			earlier, later = in, have
		}
		isOneCall := later.id.Opened() < earlier.retryEnd() // else the key was used again after its time
		if isOneCall && (earlier.opener == t.Node || later.opener == t.Node) {
			t.NotePair(Pair{Original: earlier.id, Duplicate: later.id})
		}
		// The hold that answers for the key is the earlier one of a single call, and the later one
		// of two calls.
		if isOneCall && have == earlier || !isOneCall && have == later {
			return // The index has the hold that answers for the key.
		}
		t.retries.remove(r.Key)
	}
	// Peers with more memory may carry more keys than this node can index. It then opens a second
	// hold for a repetition, whose claim makes the first opener cancel its own.
	if now.Wall < in.retryEnd() && t.retries.count < 2*t.MaxEnded {
		t.retries.add(now.Wall, r.Key, in)
	}
}

// noteWritten records the segment that has the key of an own hold.
func (t *Table) noteWritten(key RetryKey, id ID, segment uint64) {
	for _, span := range t.retries.spans {
		if c, found := span.keys[key]; found && c.id == id {
			c.segment = uint32(segment)
			span.keys[key] = c
			return
		}
	}
}

// HasRetries reports whether any hold carries a key.
func (t *Table) HasRetries() bool { return t.retries.count > 0 }

// NoteClaim states that another node has opened a hold under a claim of a key. If a hold of this
// node carries the key, that hold is the duplicate, even if it is the earlier one.
func (t *Table) NoteClaim(wall int64, key RetryKey, claimed ID) {
	if c, found := t.retries.get(key); found && c.opener == t.Node && wall < c.retryEnd() {
		t.NotePair(Pair{Original: claimed, Duplicate: c.id})
	}
}

// FindRetry returns what the hold of a key carries, or nil. read returns the value of a segment,
// which is empty if the node lacks it.
func (t *Table) FindRetry(wall int64, key RetryKey, read func(crdt.RegisterKey) ([]byte, error)) (found *Retry, err error) {
	c, ok := t.retries.get(key)
	if !ok || wall >= c.retryEnd() {
		return nil, nil
	}
	if c.segment == 0 {
		// The hold is an own one that still waits for its segment.
		return t.byID[c.id].unwrittenRetry, nil
	}
	name := segmentKey(c.opener, c.id.Run(), uint64(c.segment))
	value, err := read(name)
	if err != nil {
		return nil, err
	}
	if len(value) == 0 { // It was deleted while the clock was ahead.
		t.retries.remove(key)
		return nil, nil
	}
	err = eachPart(name.Name, value, func(p *storedPart) {
		if p.id == c.id {
			found = p.retry
		}
	})
	return found, err
}
