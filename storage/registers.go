package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/openclaw/clawd/crdt"
)

// A key of the store with a large value has two records: the whole register in largeSpace, and its
// head in registerSpace. One batch writes both. Work on keys reads only the heads, and no block of
// registerSpace is large. Earlier releases wrote whole registers of any size, which stay readable.

// largeValueBytes is the size of a block in the last level.
const largeValueBytes = lastLevelBlockBytes

// IsLarge reports whether a register has its value in a record of its own.
func IsLarge(key string, r *crdt.Register) bool {
	return r.Size() > largeValueBytes && strings.HasPrefix(key, string(crdt.SpaceKV))
}

// PutRegister writes a register. If the register replaces a large one, call DeleteLargeValue first.
func (b *Batch) PutRegister(key string, r crdt.Register) {
	if r.Omitted != 0 {
		panic("storage: the head of a register would replace its value")
	}
	if !IsLarge(key, &r) {
		b.putNamed(registerSpace, key, appendRegister(b.value[:0], r))
		return
	}
	b.putNamed(largeSpace, key, appendRegister(b.value[:0], r))
	b.putNamed(registerSpace, key, appendHead(b.value[:0], r))
}

// DeleteLargeValue frees the value of a register that the same batch replaces or deletes.
func (b *Batch) DeleteLargeValue(key string) { b.deleteNamed(largeSpace, key) }

func appendHead(b []byte, r crdt.Register) []byte {
	start := len(b)
	b = binary.BigEndian.AppendUint64(append(b, headVersion), uint64(len(r.Value)))
	r.Value = nil
	return crdt.Seal(crdt.AppendRegister(b, r), start)
}

func isHead(record []byte) bool { return len(record) > 0 && record[0] == headVersion }

// readHead decodes a record of registerSpace. A small value shares the memory of b.
func readHead(b []byte) (r crdt.Register, err error) {
	if !isHead(b) {
		return readRegister(b)
	}
	d, err := crdt.Open(b, headVersion)
	if err != nil {
		return r, err
	}
	size := d.Uint64()
	r = d.Register()
	r.Omitted = uint32(size)
	return r, d.End()
}

func decodeHead(b []byte) (r crdt.Register, err error) {
	r, err = readHead(b)
	r.Value = bytes.Clone(r.Value)
	return r, err
}

// Head is Register without a large value; see crdt.Register.Omitted.
func (q Queries) Head(key string) (r crdt.Register, found bool, err error) {
	return lookup(q, func(b []byte) []byte { return appendNamedKey(b, registerSpace, key) }, decodeHead)
}

// Register reads a register, tombstones included.
func (q Queries) Register(key string) (r crdt.Register, found bool, err error) {
	r, found, err = q.Head(key)
	if err != nil || r.Omitted == 0 {
		return r, found, err
	}
	return q.withValue(key)
}

// withValue returns the register of a head, or a later one if a commit has come in between.
func (q Queries) withValue(key string) (r crdt.Register, found bool, err error) {
	r, found, err = lookup(q, func(b []byte) []byte { return appendNamedKey(b, largeSpace, key) }, decodeRegister)
	if err != nil || found {
		return r, found, err
	}
	engine, isLive := q.reader.(Engine)
	if !isLive {
		return r, false, q.reportMissing(key)
	}
	// The two reads may have seen different commits. Only a snapshot proves that the value is missing.
	snapshot, err := engine.Snapshot()
	if err != nil {
		return r, false, err
	}
	r, found, err = Queries{reader: snapshot, missing: q.missing}.Register(key)
	return r, found, firstError(err, snapshot.Close())
}

// MissingValues receives the key of a read that has returned ErrValueMissing. It holds one key; the
// next read of another key reports that key again.
func (s *Store) MissingValues() <-chan string { return s.missing }

func (q Queries) reportMissing(key string) error {
	select {
	case q.missing <- strings.Clone(key):
	default:
	}
	return fmt.Errorf("storage: key %q: %w", key, ErrValueMissing)
}

// Heads is PeekRegisters without large values.
func (q Queries) Heads(prefix, from string, fn func(key string, r crdt.Register) (more bool)) error {
	return q.scanNamed(registerSpace, prefix, from, func(k []byte, key string, v []byte) (bool, error) {
		r, err := readHead(v)
		if err != nil {
			return false, decodeError(k, err)
		}
		return fn(key, r), nil
	})
}

// PeekRegisters is Registers without copying values: a value is valid until fn returns.
func (q Queries) PeekRegisters(prefix, from string, fn func(key string, r crdt.Register) (more bool)) error {
	var failed error
	err := q.Heads(prefix, from, func(key string, r crdt.Register) bool {
		found := true
		if r.Omitted != 0 {
			r, found, failed = q.withValue(key)
		}
		return failed == nil && (!found || fn(key, r))
	})
	return firstError(failed, err)
}

// wholeRecord returns the record to which a head refers. Transfers have no heads, so that earlier
// releases can read them.
func (v *View) wholeRecord(headKey []byte) ([]byte, error) {
	record, found, err := v.reader.Get(append([]byte(largeSpace), headKey[len(registerSpace):]...), nil)
	if err != nil || found {
		return record, err
	}
	key, err := unescape(nil, headKey[len(registerSpace):])
	if err != nil {
		return nil, decodeError(headKey, err)
	}
	return nil, v.reportMissing(string(key))
}

// importRegister is PutRegister for a pair of a transfer.
func (b *Batch) importRegister(k, v []byte) error {
	key, errKey := unescape(nil, k[len(registerSpace):])
	r, err := readRegister(v)
	if err = firstError(errKey, err); err != nil {
		return decodeError(k, err)
	}
	b.PutRegister(string(key), r)
	return nil
}

// Registers visits the registers whose keys begin with prefix and are greater than from ("" =
// from the beginning), in ascending order, tombstones included.
func (q Queries) Registers(prefix, from string, fn func(key string, r crdt.Register) (more bool)) error {
	return q.PeekRegisters(prefix, from, func(key string, r crdt.Register) bool {
		r.Value = bytes.Clone(r.Value)
		return fn(key, r)
	})
}

// HasRegister reports whether a register exists, tombstones included.
func (q Queries) HasRegister(key string) (found bool, err error) {
	s := scratches.Get().(*scratch)
	defer s.release()
	s.key = appendNamedKey(s.key[:0], registerSpace, key)
	_, found, err = q.get(s)
	return found, err
}

// DeleteRegister deletes a register without a trace. For a deletion that peers must receive,
// use PutRegister with a tombstone.
func (b *Batch) DeleteRegister(key string) {
	b.deleteNamed(registerSpace, key)
}
