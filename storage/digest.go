package storage

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/zeebo/xxh3"

	"github.com/openclaw/clawd/crdt"
)

// DigestBuckets is the number of buckets of a Digest. It must be the same on all nodes.
const DigestBuckets = 1024

// DigestBucket is the digest of one part of the key space.
type DigestBucket = crdt.DigestBucket

// DigestFilter selects the rows and registers of a Digest; a nil func selects all. Exclude what
// is being collected, because nodes collect it at different times.
type DigestFilter struct {
	Row      func(kind crdt.Kind, key string, origin crdt.Origin, row crdt.Row) bool
	Register func(key string, r crdt.Register) bool
	// Space selects registers by the first byte of their keys. Of any other space, the digest reads only the first register.
	Space func(first byte) bool
}

// BucketOf returns the digest bucket of a key.
func BucketOf(kind crdt.Kind, key string) int {
	h := xxh3.HashStringSeed(key, uint64(kind))
	return int(h % DigestBuckets)
}

// DigestHash is the hash by which nodes compare content. It must be the same on all nodes.
func DigestHash(b []byte) uint64 { return xxh3.Hash(b) }

// Digest scans all rows and registers. It is for comparing nodes at rest, not for the hot path.
func (q Queries) Digest(f DigestFilter) (*[DigestBuckets]DigestBucket, error) {
	var d digest
	for _, kind := range crdt.RowKinds {
		err := q.Cells(kind, "", "", func(key string, c *Cell) bool {
			for _, s := range c.Slots {
				if f.Row == nil || f.Row(kind, key, s.Origin, s.Row) {
					d.add(kind, key, d.row(kind, key, s))
				}
			}
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	if err := d.addRegisters(q, f); err != nil {
		return nil, err
	}
	return &d.buckets, nil
}

func (d *digest) addRegisters(q Queries, f DigestFilter) error {
	for from, skipped := "", true; skipped; {
		skipped = false
		err := q.Registers("", from, func(key string, r crdt.Register) bool {
			if key != "" && f.Space != nil && !f.Space(key[0]) {
				from = string([]byte{key[0] + 1})
				skipped = key[0] < math.MaxUint8
				return false
			}
			if f.Register == nil || f.Register(key, r) {
				d.add(crdt.KindRegister, key, d.register(key, &r))
			}
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

type digest struct {
	buckets [DigestBuckets]DigestBucket
	buf     []byte // the encoding of one row or register; its hash is compared between nodes, so the encoding must not change
}

func (d *digest) add(kind crdt.Kind, key string, h xxh3.Uint128) {
	b := &d.buckets[BucketOf(kind, key)]
	lo, carry := bits.Add64(binary.BigEndian.Uint64(b.Sum[8:]), h.Lo, 0)
	hi, _ := bits.Add64(binary.BigEndian.Uint64(b.Sum[:8]), h.Hi, carry)
	binary.BigEndian.PutUint64(b.Sum[:8], hi)
	binary.BigEndian.PutUint64(b.Sum[8:], lo)
	b.Count++
}

// row hashes only the fields that a merge compares. Seq and TS differ between nodes
// temporarily.
func (d *digest) row(kind crdt.Kind, key string, s Slot) xxh3.Uint128 {
	b := d.begin(kind, key)
	b = binary.BigEndian.AppendUint64(b, uint64(s.Origin))
	b = binary.BigEndian.AppendUint64(b, s.Row.Birth)
	b = binary.BigEndian.AppendUint64(b, s.Row.Consumed)
	b = binary.BigEndian.AppendUint64(b, s.Row.Refunded)
	d.buf = b
	return xxh3.Hash128(b)
}

// register hashes the fields that a reader sees. Origin and Seq differ between nodes
// temporarily.
func (d *digest) register(key string, r *crdt.Register) xxh3.Uint128 {
	b := d.begin(crdt.KindRegister, key)
	b = binary.BigEndian.AppendUint64(b, uint64(r.Version))
	b = binary.BigEndian.AppendUint64(b, uint64(r.Writer))
	b = binary.BigEndian.AppendUint64(b, uint64(r.ExpiresAt))
	if r.Deleted {
		b = append(b, 1)
	} else {
		b = append(b, 0)
	}
	b = crdt.AppendString(b, r.Meta)
	v := xxh3.Hash128(r.Value).Bytes()
	b = append(b, v[:]...)
	d.buf = b
	return xxh3.Hash128(b)
}

func (d *digest) begin(kind crdt.Kind, key string) []byte {
	return crdt.AppendString(append(d.buf[:0], byte(kind)), key)
}
