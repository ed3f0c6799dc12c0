package hold

import (
	"cmp"
	"container/heap"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
)

// Under heavy traffic, the ended holds may not fit into memory until they can be forgotten; see
// expiry.go. Beyond MaxEnded, the table therefore evicts the oldest holds that were settled or
// cancelled, and keeps one bit for each.
//
// The invariant is that a closed hold never opens again. Suppose that A opens a hold of 100
// tokens, B settles it with 60, and C evicts it. If A's part then reached C again, C would see an
// open hold, and could settle it a second time. With the bit, C ignores that part, and answers a
// repeated settlement with ErrEvicted.
//
// Eviction never affects another hold, or a hold that can still be settled.
//
// The archive has the ended holds in packed form, and t.ended is a heap of all ended holds, by the
// time at which they may be forgotten. A hold's ID has a number and the run that opened it.

// evictedPage has the bits of holds with consecutive numbers of one run.
type evictedPage struct {
	bits    [1 << evictedPageBits / 8]byte
	expires int64 // the latest expiry of its holds, unix ms
	at      int64 // when all of them may be forgotten, mono ns
	unsaved bool
}

const evictedPageBits = 14

type evictedKey struct {
	run  crdt.Origin
	page uint32
}

func evictedBit(id ID) (key evictedKey, index uint32, mask byte) {
	number := id.number()
	return evictedKey{id.Run(), number >> evictedPageBits}, number % (1 << evictedPageBits) / 8, 1 << (number % 8)
}

// Evicted reports whether a hold was settled or cancelled, and the table has kept nothing else of
// it.
func (t *Table) Evicted(id ID) bool {
	key, index, mask := evictedBit(id)
	page := t.evicted[key]
	return page != nil && page.bits[index]&mask != 0
}

func (t *Table) needEvictedPage(key evictedKey) *evictedPage {
	if t.evicted[key] == nil {
		t.evicted[key] = new(evictedPage)
	}
	return t.evicted[key]
}

// fruitlessPages bounds the work of one call while the archive has only holds that may still be
// settled.
const fruitlessPages = 2

// evictExcess evicts closed holds from the oldest pages of the archive, until MaxEnded are left.
func (t *Table) evictExcess() {
	for fruitless := 0; t.endedCount > t.MaxEnded && t.archive.count > 0 && fruitless < fruitlessPages; {
		if id, times, found := t.archive.nextClosed(); found {
			t.evict(id, times)
		} else {
			fruitless++
		}
	}
	if len(t.ended) > 2*t.endedCount+1024 { // most entries belong to evicted holds
		t.ended = slices.DeleteFunc(t.ended, func(e endedHold) bool { return !t.Has(e.id) })
		heap.Init(&t.ended)
	}
}

func (t *Table) evict(id ID, times archivedTimes) {
	key, index, mask := evictedBit(id)
	page := t.needEvictedPage(key)
	page.bits[index] |= mask
	page.expires = max(page.expires, times.expires)
	page.at = max(page.at, times.at)
	page.unsaved = true
	t.remove(id)
	t.stats.Evicted++
}

// forgetEvicted drops the pages whose holds Forget would have dropped by now.
//
// t.forgotten is the expiry up to which the table ignores the parts of all unknown holds. A page
// goes only when that number covers the latest expiry of its holds, so the number takes over from
// the bits, and no hold opens again. If the holds of a page have expired at 12:00 and 12:02, the
// page stays until t.forgotten is 12:02 or later.
func (t *Table) forgetEvicted(mono, heard int64) {
	for key, page := range t.evicted {
		// The page itself raises t.forgotten under two conditions:
		//
		//   - due: its holds may be forgotten, and this node has all that the members did up to
		//     that time, which heard states. Otherwise, the table could ignore a hold that is still
		//     on its way. That wait ends after Times.Cut, the longest partition after which nodes
		//     still correct a hold.
		//   - first: no remembered hold comes before the page. Otherwise, t.forgotten would pass a
		//     hold that still waits, and a restart would drop that hold too early.
		due := page.at <= mono && (heard >= page.at || mono-page.at >= t.Times.Cut.Nanoseconds())
		first := len(t.ended) == 0 || t.ended[0].at > page.at
		if due && first {
			t.forgotten = max(t.forgotten, page.expires)
		}
		if page.expires <= t.forgotten {
			delete(t.evicted, key)
		}
	}
}

// The register of a page is in crdt.SpaceHold. Its name consists of the node, evictedInfix, the
// run and the number of the page.
const (
	evictedInfix  = "/evicted/"
	evictedFormat = 1
	// evictedHead is the size of the format, the run, the number and the expiry, which precede the
	// bits.
	evictedHead = 1 + 8 + 4 + 8
)

// IsEvictedName reports whether a register in crdt.SpaceHold has the bits of evicted holds.
func IsEvictedName(name string) bool { return strings.Contains(name, evictedInfix) }

// WriteEvicted calls write with the pages that have changed since the last call. Like the value of
// UnsavedForgotten, they must be on the disk before a segment of their holds is dropped.
func (t *Table) WriteEvicted(write func(key crdt.RegisterKey, value []byte) error) error {
	var keys []evictedKey
	for key, page := range t.evicted {
		if page.unsaved {
			keys = append(keys, key)
		}
	}
	slices.SortFunc(keys, func(a, b evictedKey) int { return cmp.Or(cmp.Compare(a.run, b.run), cmp.Compare(a.page, b.page)) })
	for _, key := range keys {
		page := t.evicted[key]
		value := binary.BigEndian.AppendUint64([]byte{evictedFormat}, uint64(key.run))
		value = binary.BigEndian.AppendUint32(value, key.page)
		value = binary.BigEndian.AppendUint64(value, uint64(page.expires))
		name := fmt.Sprintf("%s%s%016x/%08x", t.Node, evictedInfix, uint64(key.run), key.page)
		if err := write(crdt.RegisterKey{Space: crdt.SpaceHold, Name: name}, append(value, page.bits[:]...)); err != nil {
			return err
		}
		page.unsaved = false
	}
	return nil
}

func decodeEvicted(value []byte) (key evictedKey, expires int64, bits []byte, ok bool) {
	if len(value) != evictedHead+len(evictedPage{}.bits) || value[0] != evictedFormat {
		return key, 0, nil, false
	}
	key = evictedKey{crdt.Origin(binary.BigEndian.Uint64(value[1:])), binary.BigEndian.Uint32(value[9:])}
	expires = int64(binary.BigEndian.Uint64(value[13:]))
	return key, expires, value[evictedHead:], expires >= 0 && expires <= MaxAmount
}

// MergeEvicted merges a page of bits that any node has written. It has an effect only during the
// start, because the store may be a copy of that node's store, which lacks the segments of these
// holds. A running node still has the holds that a peer has evicted.
func (t *Table) MergeEvicted(now crdt.Instant, value []byte) error {
	key, expires, bits, ok := decodeEvicted(value)
	if !ok {
		return errPart
	}
	if t.loaded {
		return nil
	}
	page := t.needEvictedPage(key)
	for i, b := range bits {
		page.bits[i] |= b
	}
	page.expires = max(page.expires, expires)
	// A hold can be settled until Times.Late after its expiry, by a clock that may differ by
	// Times.Skew.
	page.at = max(page.at, t.dueOf(now, expires)+(t.Times.Late+t.Times.Skew).Nanoseconds())
	return nil
}

// evictedInUse is SegmentInUse for the register of a page.
func (t *Table) evictedInUse(now crdt.Instant, value []byte) (inUse, outdated bool) {
	_, expires, _, ok := decodeEvicted(value)
	outdated = ok && t.outdated(now, &Part{Expires: expires})
	return !ok || expires > t.forgotten && !outdated, outdated
}
