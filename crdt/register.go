package crdt

import (
	"bytes"
	"cmp"
	"strings"
)

// Register is a value of which the last write wins: an entry of the key-value store, a policy, a
// control flag. A deletion is a register, too (a tombstone), since an old write could undo it
// otherwise.
//
// Version and Writer decide which value wins. Origin, Gen and Seq are the listing in the
// by-sequence index: the successor of a collected run republishes its registers with the same value
// and the next Gen.
type Register struct {
	Value   []byte // must not be modified: joins share it
	Meta    string // such as the content type; not interpreted here
	Deleted bool
	// Omitted is the length of a large value that was not read. Such a register is a head: it may be
	// replaced by a later version, and must be neither stored nor sent.
	Omitted   uint32
	Version   HLC
	Writer    NodeID
	ExpiresAt int64 // unix ms, 0 = never

	Origin Origin
	Gen    uint32
	Seq    uint64
}

// Join returns the greater of both registers, and whether it differs from r in its value (all that
// a reader sees) and in its listing in the index. The order is total and includes the bytes of the
// value: if the order of arrival decided between equal versions, two nodes could keep two values
// for ever.
//
// The zero Register means that there is none.
func (r Register) Join(o Register) (joined Register, valueChanged, indexChanged bool) {
	value := r.compareValue(o)
	if value > 0 || value == 0 && r.compareIndex(o) >= 0 {
		return r, false, false
	}
	return o, value != 0, r.compareIndex(o) != 0
}

// Size returns the length of the value, also of a head.
func (r Register) Size() int { return len(r.Value) + int(r.Omitted) }

// Equal reports whether both are the same in every field.
func (r Register) Equal(o Register) bool {
	return r.compareValue(o) == 0 && r.compareIndex(o) == 0
}

// Visible reports whether a reader at nowMS sees a value: the register was written, is not deleted, and
// has not expired. Expiry does not affect the order of values. (A tombstone with a version of its own
// would win against a write from before the expiry that arrives later, but only on nodes that had not
// received the write in time.)
func (r Register) Visible(nowMS int64) bool {
	return r.Version != 0 && !r.Deleted && (r.ExpiresAt == 0 || nowMS < r.ExpiresAt)
}

func (r Register) compareValue(o Register) int {
	return cmp.Or(
		cmp.Compare(r.Version, o.Version),
		cmp.Compare(r.Writer, o.Writer),
		compareBool(r.Deleted, o.Deleted),
		bytes.Compare(r.Value, o.Value),
		strings.Compare(r.Meta, o.Meta),
		cmp.Compare(r.ExpiresAt, o.ExpiresAt),
	)
}

func (r Register) compareIndex(o Register) int {
	return cmp.Or(
		cmp.Compare(r.Gen, o.Gen),
		cmp.Compare(r.Origin, o.Origin),
		cmp.Compare(r.Seq, o.Seq),
	)
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}
