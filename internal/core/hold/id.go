package hold

import (
	"bytes"
	"encoding/base32"
	"encoding/binary"
	"errors"

	"github.com/openclaw/clawd/crdt"
)

// ID identifies a hold in the cluster. It has 6 bytes for the time at which the hold was opened, in
// unix ms, 8 for the run that opened it, and 4 for a number. IDs sort by time, except that all IDs
// with the compact mark follow those without it.
type ID [idBytes]byte

const (
	idBytes = 6 + 8 + 4
	idText  = (idBytes*8 + 4) / 5 // characters of five bits each
)

// ErrID reports a text that cannot be the ID of a hold.
var ErrID = errors.New("not the id of a hold")

// idEncoding leaves out the letters that look like digits.
var idEncoding = base32.NewEncoding("0123456789abcdefghjkmnpqrstvwxyz").WithPadding(base32.NoPadding)

// NewID returns the ID of a hold that a run opens.
func NewID(openedMS int64, run crdt.Origin, number uint32) (id ID) {
	var ms [8]byte
	binary.BigEndian.PutUint64(ms[:], uint64(openedMS))
	copy(id[:6], ms[2:])
	binary.BigEndian.PutUint64(id[6:], uint64(run))
	binary.BigEndian.PutUint32(id[14:], number)
	return id
}

// ParseID is the reverse of String. Each ID has exactly one text.
func ParseID(s string) (id ID, err error) {
	if len(s) != idText {
		return ID{}, ErrID
	}
	var text [idText]byte
	copy(text[:], s)
	digits := text
	if digits[0] == compactLetter {
		digits[0] = compactDigit
	}
	if _, err := idEncoding.Decode(id[:], digits[:]); err != nil || id.text() != text {
		return ID{}, ErrID
	}
	return id, nil
}

func (id ID) String() string {
	text := id.text()
	return string(text[:])
}

func (id ID) text() (text [idText]byte) {
	idEncoding.Encode(text[:], id[:])
	if id.IsCompact() {
		text[0] = compactLetter
	}
	return text
}

// The compact formats store a billed call in fewer records; see docs/internals/billing.md. Every
// new hold has their mark in its ID. The holds and claims of earlier releases may lack it.
//
// The usage of a hold is billed as an event that is named after the hold, and the key of the
// event's record follows from that name. All nodes must derive the same key, or two of them could
// bill the event twice. So the ID itself says which form of key applies, also to a node that knows
// nothing else of the hold.
//
// The mark is the highest bit of the time. In the text, it replaces the leading 0 by a letter that
// the encoding does not use. An unmarked ID, or the name of a caller's event that only resembles
// one, thus keeps its key. The text still has 29 lower-case letters and digits, which programs rely
// on.
const (
	compactBit    = 0x80
	compactDigit  = 'g' // the first five bits of a marked ID
	compactLetter = 'u'
)

// IsCompact reports whether the ID has the mark of the compact formats. It compares the five bits
// of the first character, because only compactDigit stands for the mark.
func (id ID) IsCompact() bool { return id[0]>>3 == compactBit>>3 }

// CutCompactID returns the time in the marked ID with which a text begins. Such times sort like
// the times at which the holds were opened.
func CutCompactID(text string) (time string, found bool) {
	const timeText = 10 // the characters that have the 48 bits of the time
	if len(text) < idText || text[0] != compactLetter {
		return "", false
	}
	if _, err := ParseID(text[:idText]); err != nil {
		return "", false
	}
	return text[1:timeText], true
}

// Opened returns when the hold was opened, in unix ms by the clock of its opener.
func (id ID) Opened() int64 {
	var ms [8]byte
	copy(ms[2:], id[:6])
	if id.IsCompact() {
		ms[2] &^= compactBit
	}
	return int64(binary.BigEndian.Uint64(ms[:]))
}

// Marks state how a hold was opened, and have nothing to do with the compact mark. They are the
// highest three bits of the number in its ID, so that every node and every earlier format keeps
// them.
type Marks uint32

// The marks.
const (
	// Priced states that the node has computed the money of the hold from the price of its model.
	Priced Marks = 1 << (29 + iota)
	// ByStandalone and ByNode: a standalone sidecar, or the sidecar inside a node, has opened the hold for an agent.
	ByStandalone
	ByNode

	numberMask = uint32(Priced) - 1
)

// Has reports whether the hold has one of the marks.
func (id ID) Has(m Marks) bool { return Marks(binary.BigEndian.Uint32(id[14:]))&m != 0 }

// number distinguishes the holds of one run.
func (id ID) number() uint32 { return binary.BigEndian.Uint32(id[14:]) & numberMask }

// Run returns the run that opened the hold.
func (id ID) Run() crdt.Origin { return crdt.Origin(binary.BigEndian.Uint64(id[6:])) }

// compare orders IDs by their bytes, so every node sorts them alike.
func (id ID) compare(other ID) int { return bytes.Compare(id[:], other[:]) }
