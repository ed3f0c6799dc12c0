package register

import (
	"encoding/binary"

	"github.com/openclaw/clawd/crdt"
)

// cacheEntry is a register in the memory of the cache: a header, the key, Meta and the value.
// Entries are plain bytes in large segments, because the garbage collector would otherwise follow
// millions of pointers.
type cacheEntry []byte

// The offsets in the header.
const (
	atVersion  = 0
	atWriter   = 8
	atExpiry   = 16
	atOrigin   = 24
	atSeq      = 32
	atGen      = 40
	atSize     = 44 // of the whole entry, with unused bytes at its end
	atKeyLen   = 48 // An entry has at most 64 KiB, so each length has two bytes.
	atMetaLen  = 50
	atValueLen = 52
	atState    = 54
	atKey      = 55
)

// The states of an entry say what the disk has under its key: nothing (absent), a register with a
// value (present), or the record of a deletion (deleted).
const (
	absent byte = iota
	present
	deleted
)

var native = binary.NativeEndian

// entrySize is rounded up, so that a slightly longer value fits, too.
func entrySize(key string, reg *crdt.Register) int {
	const alignment = 16
	return (atKey + len(key) + len(reg.Meta) + len(reg.Value) + alignment - 1) / alignment * alignment
}

func entryAt(segment []byte, offset int) cacheEntry {
	rest := segment[offset:]
	return rest[:native.Uint32(rest[atSize:])]
}

func (e cacheEntry) key() []byte { return e[atKey:][:native.Uint16(e[atKeyLen:])] }

func (e cacheEntry) found() bool { return e[atState] != absent }

func (e cacheEntry) write(key string, reg *crdt.Register, found bool) {
	native.PutUint64(e[atVersion:], uint64(reg.Version))
	native.PutUint64(e[atWriter:], uint64(reg.Writer))
	native.PutUint64(e[atExpiry:], uint64(reg.ExpiresAt))
	native.PutUint64(e[atOrigin:], uint64(reg.Origin))
	native.PutUint64(e[atSeq:], reg.Seq)
	native.PutUint32(e[atGen:], reg.Gen)
	native.PutUint32(e[atSize:], uint32(len(e)))
	native.PutUint16(e[atKeyLen:], uint16(len(key)))
	native.PutUint16(e[atMetaLen:], uint16(len(reg.Meta)))
	native.PutUint16(e[atValueLen:], uint16(len(reg.Value)))
	switch {
	case !found:
		e[atState] = absent
	case reg.Deleted:
		e[atState] = deleted
	default:
		e[atState] = present
	}
	at := atKey + copy(e[atKey:], key)
	at += copy(e[at:], reg.Meta)
	copy(e[at:], reg.Value)
}

// read returns the register without its Meta. The value and meta share the memory of the entry.
func (e cacheEntry) read() (reg crdt.Register, meta []byte) {
	rest := e[atKey+len(e.key()):]
	meta = rest[:native.Uint16(e[atMetaLen:])]
	return crdt.Register{
		Value:     rest[len(meta):][:native.Uint16(e[atValueLen:])],
		Deleted:   e[atState] == deleted,
		Version:   crdt.HLC(native.Uint64(e[atVersion:])),
		Writer:    crdt.NodeID(native.Uint64(e[atWriter:])),
		ExpiresAt: int64(native.Uint64(e[atExpiry:])),
		Origin:    crdt.Origin(native.Uint64(e[atOrigin:])),
		Gen:       native.Uint32(e[atGen:]),
		Seq:       native.Uint64(e[atSeq:]),
	}, meta
}
