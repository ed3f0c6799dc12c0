package storage

import (
	"math"
	"sync"

	"github.com/openclaw/clawd/crdt"
)

// Queries are the read methods of a Store, for the latest state, and of a View, for its
// snapshot. Each call reads one consistent state. Callbacks end the iteration by returning
// false, and may call the Store.
type Queries struct {
	reader  Reader
	missing chan string // see Store.MissingValues; may be nil
}

// scratch holds the key and value of one lookup. Every consume call for an agent that is not in
// memory reads from the store, so lookups must not allocate.
type scratch struct{ key, val []byte }

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// maxScratchBytes prevents the pool from retaining the memory of a large register.
const maxScratchBytes = 64 << 10

func (s *scratch) release() {
	if cap(s.val) <= maxScratchBytes {
		scratches.Put(s)
	}
}

// get reads the key in s.key. The value is valid until s is released.
func (q Queries) get(s *scratch) (val []byte, found bool, err error) {
	s.val, found, err = q.reader.Get(s.key, s.val[:0])
	return s.val, found, err
}

// Cell reads the record of a counter key into c and reuses its memory. If the record is
// missing, c is empty.
func (q Queries) Cell(kind crdt.Kind, key string, c *Cell) (found bool, err error) {
	s := scratches.Get().(*scratch)
	defer s.release()
	s.key = appendCellKey(s.key[:0], kind, key)
	val, found, err := q.get(s)
	if err != nil || !found {
		c.Reset()
		return false, err
	}
	if err := c.decode(val); err != nil {
		return false, decodeError(s.key, err)
	}
	if c.Annexes > 0 {
		return q.addAnnexes(kind, key, c)
	}
	return true, nil
}

// HighWater reads this node's high-water mark of a bucket.
func (q Queries) HighWater(key string) (hw HighWater, found bool, err error) {
	return lookup(q, func(b []byte) []byte { return appendNamedKey(b, highWaterSpace, key) }, decodeHighWater)
}

// Vector reads the version vector entry of a run.
func (q Queries) Vector(origin crdt.Origin) (v Vector, found bool, err error) {
	return lookup(q, func(b []byte) []byte { return appendNumberedKey(b, vectorSpace, uint64(origin)) }, decodeVector)
}

// Run reads a run's descriptor.
func (q Queries) Run(origin crdt.Origin) (r crdt.Run, found bool, err error) {
	return lookup(q, func(b []byte) []byte { return appendNumberedKey(b, runSpace, uint64(origin)) }, decodeRun)
}

// CurrentRun reads the run that PutCurrentRun stored last.
func (q Queries) CurrentRun() (r crdt.Run, found bool, err error) {
	return lookup(q, func(b []byte) []byte { return append(b, currentRunKey...) }, decodeRun)
}

// Donor reads the node whose state this store imported, if any.
func (q Queries) Donor() (n crdt.NodeID, found bool, err error) {
	return lookup(q, func(b []byte) []byte { return append(b, donorKey...) }, decodeDonor)
}

// Self reads the identity of the store.
func (q Queries) Self() (s Self, found bool, err error) {
	return lookup(q, func(b []byte) []byte { return append(b, selfKey...) }, func(b []byte) (Self, error) {
		s, _, err := decodeSelf(b)
		return s, err
	})
}

func lookup[T any](q Queries, appendKey func([]byte) []byte, decode func([]byte) (T, error)) (v T, found bool, err error) {
	s := scratches.Get().(*scratch)
	defer s.release()
	s.key = appendKey(s.key[:0])
	val, found, err := q.get(s)
	if err != nil || !found {
		return v, false, err
	}
	if v, err = decode(val); err != nil {
		var none T
		return none, false, decodeError(s.key, err)
	}
	return v, true, nil
}

// Cells visits the counter keys of a kind that begin with prefix and are greater than from (""
// = from the beginning), in ascending order. c is reused: Clone it to retain it.
func (q Queries) Cells(kind crdt.Kind, prefix, from string, fn func(key string, c *Cell) (more bool)) error {
	var c Cell
	return q.scanNamed(cellSpace+string(rune(kind)), prefix, from, func(k []byte, key string, v []byte) (bool, error) {
		if err := c.decode(v); err != nil {
			return false, decodeError(k, err)
		}
		if c.Annexes > 0 {
			if found, err := q.addAnnexes(kind, key, &c); !found {
				return true, err // deleted since the scan began
			}
		}
		return fn(key, &c), nil
	})
}

// HighWaters visits all high-water marks of this node, in ascending order of bucket keys.
func (q Queries) HighWaters(fn func(key string, hw HighWater) (more bool)) error {
	return q.scanNamed(highWaterSpace, "", "", func(k []byte, key string, v []byte) (bool, error) {
		hw, err := decodeHighWater(v)
		if err != nil {
			return false, decodeError(k, err)
		}
		return fn(key, hw), nil
	})
}

// scanNamed visits the records of a space whose keys are escaped.
func (q Queries) scanNamed(space, prefix, from string, fn func(k []byte, key string, v []byte) (bool, error)) error {
	var raw []byte
	var failed error
	lower, upper := namedRange(space, prefix, from)
	err := q.reader.Scan(lower, upper, func(k, v []byte) (more bool) {
		raw, failed = unescape(raw[:0], k[len(space):])
		if failed == nil {
			more, failed = fn(k, string(raw), v)
		}
		return more && failed == nil
	})
	return firstError(failed, err)
}

// Runs returns the descriptors of all runs.
func (q Queries) Runs() (map[crdt.Origin]crdt.Run, error) {
	return scanNumbered[crdt.Origin](q, runSpace, decodeRun)
}

// Vectors returns the version vector.
func (q Queries) Vectors() (map[crdt.Origin]Vector, error) {
	return scanNumbered[crdt.Origin](q, vectorSpace, decodeVector)
}

// scanNumbered returns the records of a space whose keys are numbers.
func scanNumbered[K ~uint64, V any](q Queries, space string, decode func([]byte) (V, error)) (map[K]V, error) {
	all := make(map[K]V)
	var failed error
	err := q.reader.Scan([]byte(space), prefixEnd([]byte(space)), func(k, v []byte) bool {
		n, err := trailingNumber(k, len(space)+8)
		if err != nil {
			failed = err
			return false
		}
		if all[K(n)], err = decode(v); err != nil {
			failed = decodeError(k, err)
		}
		return failed == nil
	})
	if err := firstError(failed, err); err != nil {
		return nil, err
	}
	return all, nil
}

// Collected returns the ended runs whose rows were collected.
func (q Queries) Collected() (map[crdt.Origin]struct{}, error) {
	return scanNumbered[crdt.Origin](q, collectedSpace, func(b []byte) (struct{}, error) {
		return struct{}{}, decodeMarker(b)
	})
}

// Index visits what origin wrote after seq afterSeq, in ascending order of seq. Each row and
// register appears once, at its latest seq.
func (q Queries) Index(origin crdt.Origin, afterSeq uint64, fn func(seq uint64, kind crdt.Kind, key string) (more bool)) error {
	if afterSeq == math.MaxUint64 {
		return nil
	}
	var failed error
	bounds := make([]byte, 0, 2*indexKeyLen+1) // one allocation for both
	lower := appendIndexKey(bounds, origin, afterSeq+1)
	upper := after(appendIndexKey(lower, origin, math.MaxUint64))[indexKeyLen:]
	err := q.reader.Scan(lower, upper, func(k, v []byte) bool {
		seq, err := trailingNumber(k, indexKeyLen)
		if err != nil {
			failed = err
			return false
		}
		kind, key, err := decodeIndex(v)
		if err != nil {
			failed = decodeError(k, err)
			return false
		}
		return fn(seq, kind, string(key))
	})
	return firstError(failed, err)
}

func firstError(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
