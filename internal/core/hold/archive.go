package hold

import (
	"container/list"
	"encoding/binary"
	"iter"

	"github.com/openclaw/clawd/crdt"
)

// This file stores ended holds in little memory. A node must remember a hold for some minutes after
// its end, so that a repeated settlement changes nothing.
//
// The archive appends each hold to a large block of bytes. A hold's ID has the run that opened it,
// and a number. These two select a page, which is an array for 256 consecutive numbers, and a
// location in that page, which has the hold's block and offset.
//
// The invariant is that a location points to the bytes of its hold until that hold is dropped. So
// bytes never move within a block, and a block is freed only when all its holds are dropped. If a
// block has 1,000 holds and 999 are dropped, it keeps all its memory for the last one.
//
// A packed hold has, in this order: its ID, its archivedTimes, the time of its arrival unless it is
// closed, the number of its parts, and each part after the ID of its node. The encoding of a part
// includes the hold's terms, such as the agent and the amount.

// archive has the ended holds that need no flush and no correction: the own part does not wait for
// the disk, and the booked amounts are right. They are kept for minutes, so that a repeated call
// gets the same answer, and there may be a million of them. As objects they would be most of what
// the garbage collector scans, so they are packed into blocks of bytes. The zero value is empty.
type archive struct {
	pages  map[archivePageKey]*archivePage
	byAge  list.List // of the pages, for nextClosed
	count  int
	blocks []archiveBlock
	free   []uint32 // numbers of unused blocks
	last   uint32   // number of the block that is being filled
}

// archivePage has the locations of holds with consecutive numbers. Holds of one run are used in
// that order, so a page stays in the caches of the processor, which a map of IDs would miss with
// each hold.
type archivePage struct {
	locations [1 << archivePageBits]archiveLocation
	kept      int
	age       *list.Element
	next      int // the location at which nextClosed continues
}

const archivePageBits = 8

type archivePageKey struct {
	run  crdt.Origin
	page uint32
}

func pageOf(id ID) archivePageKey { return archivePageKey{id.Run(), id.number() >> archivePageBits} }

func (p *archivePage) at(id ID) *archiveLocation {
	return &p.locations[id.number()&(1<<archivePageBits-1)]
}

// archiveLocation is the position of a packed hold. The zero value is free.
type archiveLocation struct {
	block uint32 // number + 1
	at    uint32
}

type archiveBlock struct {
	b    []byte
	kept int // number of holds in it that are still archived
}

const (
	archiveBlockBytes = 256 << 10
	usualHoldBytes    = 160
)

// archivedTimes are the times of an ended hold. They come first in its packed form.
type archivedTimes struct {
	at        int64 // when it may be forgotten, mono ns
	due       int64 // when it expired, mono ns
	flushedAt int64 // when a flush last took the own part, mono ns
	expires   int64 // unix ms
	closed    bool  // it was settled or cancelled
}

// times asks for the state at the instant h.due. A hold is Expired then, unless a part has settled
// or cancelled it.
func (h *Hold) times() archivedTimes {
	return archivedTimes{h.at, h.due, h.flushedAt, h.expires(), h.State(h.due) != Expired}
}

// locate returns the location of a hold and its packed form, from its times on.
func (a *archive) locate(id ID) (location *archiveLocation, packed []byte) {
	page := a.pages[pageOf(id)]
	if page == nil {
		return nil, nil
	}
	location = page.at(id)
	if location.block == 0 {
		return nil, nil
	}
	packed = a.blocks[location.block-1].b[location.at:]
	// An ID also has the time of the opening, so another hold can have the same run and number. The
	// conversion reads only the first idBytes of packed.
	if ID(packed) != id {
		return nil, nil
	}
	return location, packed[idBytes:]
}

// hasRoom reports whether a hold can be archived: two holds with the same run and number cannot.
func (a *archive) hasRoom(id ID) bool {
	page := a.pages[pageOf(id)]
	return page == nil || page.at(id).block == 0
}

func (a *archive) has(id ID) bool {
	location, _ := a.locate(id)
	return location != nil
}

// times returns the times of a hold without unpacking it.
func (a *archive) times(id ID) (t archivedTimes, ok bool) {
	location, packed := a.locate(id)
	if location == nil {
		return t, false
	}
	return readArchivedTimes(crdt.NewReader(packed)), true
}

// all returns the IDs of all holds.
func (a *archive) all() iter.Seq[ID] {
	return func(yield func(ID) bool) {
		for _, page := range a.pages {
			for _, location := range page.locations {
				if location.block != 0 && !yield(ID(a.blocks[location.block-1].b[location.at:])) {
					return
				}
			}
		}
	}
}

// nextClosed returns a settled or cancelled hold of the oldest page. If that page has no further
// one, it becomes the newest page. The archive must not be empty.
//
// The caller evicts the hold to save memory. The next call would otherwise return it again. A hold
// that has only expired is skipped, because a late settlement still needs its parts.
func (a *archive) nextClosed() (id ID, t archivedTimes, found bool) {
	page := a.byAge.Front().Value.(*archivePage)
	for ; page.next < len(page.locations); page.next++ {
		location := page.locations[page.next]
		if location.block == 0 {
			continue
		}
		packed := a.blocks[location.block-1].b[location.at:]
		if t = readArchivedTimes(crdt.NewReader(packed[idBytes:])); t.closed {
			return ID(packed), t, true
		}
	}
	page.next = 0
	a.byAge.MoveToBack(page.age)
	return id, t, false
}

func readArchivedTimes(d *crdt.Reader) archivedTimes {
	return archivedTimes{int64(d.Uint64()), int64(d.Uint64()), int64(d.Uint64()), int64(d.Uint64()), d.Byte() != 0}
}

// put packs a hold that hasRoom accepts.
func (a *archive) put(h *Hold) {
	key := pageOf(h.ID)
	page := a.pages[key]
	if page == nil {
		if a.pages == nil {
			a.pages = make(map[archivePageKey]*archivePage)
		}
		page = new(archivePage)
		page.age = a.byAge.PushBack(page)
		a.pages[key] = page
	}
	b := a.block()
	*page.at(h.ID) = archiveLocation{block: a.last + 1, at: uint32(len(b.b))}
	page.kept++
	a.count++
	b.kept++
	b.b = append(b.b, h.ID[:]...)
	t := h.times()
	for _, n := range [...]int64{t.at, t.due, t.flushedAt, t.expires} {
		b.b = binary.BigEndian.AppendUint64(b.b, uint64(n))
	}
	var closed byte
	if t.closed {
		closed = 1
	}
	b.b = append(b.b, closed)
	if !t.closed { // A late settlement can still return something.
		b.b = binary.BigEndian.AppendUint64(b.b, uint64(h.arrived))
	}
	b.b = binary.AppendUvarint(b.b, uint64(len(h.Parts)))
	for i := range h.Parts {
		b.b = binary.BigEndian.AppendUint64(b.b, uint64(h.Parts[i].Node))
		b.b = h.appendPart(b.b, &h.Parts[i], nil, segmentClassFormat)
	}
}

// block returns the block that is being filled, or the next one if that is full. A hold of more
// than usualHoldBytes may exceed the block's capacity. append then copies the block, and the
// offsets stay valid.
func (a *archive) block() *archiveBlock {
	if len(a.blocks) > 0 {
		if b := &a.blocks[a.last]; len(b.b) <= archiveBlockBytes-usualHoldBytes {
			return b
		}
		// drop never frees the block that is being filled, so free it here if it has no hold left.
		a.release(a.last)
	}
	if n := len(a.free); n > 0 {
		a.last, a.free = a.free[n-1], a.free[:n-1]
	} else {
		a.last = uint32(len(a.blocks))
		a.blocks = append(a.blocks, archiveBlock{})
	}
	b := &a.blocks[a.last]
	b.b = make([]byte, 0, archiveBlockBytes)
	return b
}

// release frees the memory of a block that has no archived hold.
func (a *archive) release(n uint32) {
	if b := &a.blocks[n]; b.kept == 0 && b.b != nil {
		b.b = nil
		a.free = append(a.free, n)
	}
}

// take unpacks a hold and removes it. It returns nil if the hold is not archived.
func (a *archive) take(id ID) *Hold {
	location, packed := a.locate(id)
	if location == nil {
		return nil
	}
	d := crdt.NewReader(packed)
	t := readArchivedTimes(d)
	h := &Hold{ID: id, ended: true, at: t.at, due: t.due, flushedAt: t.flushedAt}
	if !t.closed {
		h.arrived = int64(d.Uint64())
	}
	for range d.Uvarint() {
		part := Part{Node: crdt.NodeID(d.Uint64())}
		if _, err := readPart(d, segmentClassFormat, &h.ID, &h.Terms, &part); err != nil {
			break // impossible: it was packed here
		}
		h.Parts = append(h.Parts, part)
	}
	a.drop(id)
	return h
}

// drop removes a hold.
func (a *archive) drop(id ID) {
	location, _ := a.locate(id)
	if location == nil {
		return
	}
	block := location.block - 1
	*location = archiveLocation{}
	a.count--
	key := pageOf(id)
	if page := a.pages[key]; page.kept == 1 {
		a.byAge.Remove(page.age)
		delete(a.pages, key)
	} else {
		page.kept--
	}
	a.blocks[block].kept--
	if block != a.last {
		a.release(block)
	}
}
