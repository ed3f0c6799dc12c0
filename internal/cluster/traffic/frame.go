package traffic

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
)

// Both kinds of files are a sequence of frames. A file of slots has a frame for each slot with calls,
// and a file of sums has one frame.
//
//	frame    length of the body (4 bytes), CRC-32C of the body (4 bytes), body
//	body     version (1 byte), start of the slot in unix seconds, number of names, names, records
//	name     tenant, kind and name together, pool; each of the three begins with its length
//	record   number of the series, allowed, denied, allowed tokens, denied tokens, gained tokens
//
// The two fixed numbers are little-endian, and all others are unsigned varints. A frame names only the
// series that are new in its file. The series of a file are numbered from 0, in the order of their names.

const (
	frameVersion = 1
	headerBytes  = 8
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	errDamaged = errors.New("the file is damaged")
	// errTorn reports that the last frame is incomplete, as after a crash.
	errTorn = errors.New("the file ends within a frame")
)

// appendFrame encodes the counts of all series of a file, by their numbers. added are the series that
// no earlier frame has named.
func appendFrame(b []byte, start int64, added []Series, counts []Counts) []byte {
	header := len(b)
	b = append(b, make([]byte, headerBytes)...)
	b = append(b, frameVersion)
	b = binary.AppendUvarint(b, uint64(start))
	b = binary.AppendUvarint(b, uint64(len(added)))
	for _, s := range added {
		for _, text := range [...]string{s.Tenant, string(s.Kind) + s.Name, s.Pool} {
			b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
		}
	}
	for number, c := range counts {
		if c == (Counts{}) {
			continue
		}
		for _, n := range [...]uint64{uint64(number), c.Allowed, c.Denied, c.AllowedTokens, c.DeniedTokens, c.GainedTokens} {
			b = binary.AppendUvarint(b, n)
		}
	}
	body := b[header+headerBytes:]
	binary.LittleEndian.PutUint32(b[header:], uint32(len(body)))
	binary.LittleEndian.PutUint32(b[header+4:], crc32.Checksum(body, castagnoli))
	return b
}

// A visitor receives the content of a file.
type visitor interface {
	// name gets the series in the order of their numbers. label is the kind, followed by the name.
	name(tenant, label, pool []byte)
	// slot begins a frame, and reports whether the visitor wants its records.
	slot(start int64) bool
	record(number int, c *Counts)
}

// decoder reads the frames of one file, which may come in several parts.
type decoder struct {
	to    visitor
	named int

	rest      []byte // of the body
	isInvalid bool
	counts    Counts
}

// read passes whole frames to the visitor, up to the first one that is torn or damaged.
func (d *decoder) read(data []byte) error {
	for len(data) > 0 {
		if len(data) < headerBytes {
			return errTorn
		}
		length, sum := uint64(binary.LittleEndian.Uint32(data)), binary.LittleEndian.Uint32(data[4:])
		data = data[headerBytes:]
		if length == 0 || length > uint64(len(data)) { // After a crash, a file may end with zeros.
			return errTorn
		}
		d.rest, data = data[:length], data[length:]
		isIntact := crc32.Checksum(d.rest, castagnoli) == sum
		if !isIntact && len(data) == 0 {
			return errTorn
		}
		if !isIntact || !d.readBody() {
			return errDamaged
		}
	}
	return nil
}

func (d *decoder) readBody() (isValid bool) {
	if d.number() != frameVersion {
		return false
	}
	start := int64(d.number())
	for range d.number() {
		tenant, label, pool := d.text(), d.text(), d.text()
		if d.isInvalid || len(label) == 0 {
			return false
		}
		d.to.name(tenant, label, pool)
		d.named++
	}
	if d.isInvalid || !d.to.slot(start) {
		return !d.isInvalid
	}
	for len(d.rest) > 0 {
		number := d.number()
		d.counts = Counts{d.number(), d.number(), d.number(), d.number(), d.number()}
		if d.isInvalid || number >= uint64(d.named) {
			return false
		}
		d.to.record(int(number), &d.counts)
	}
	return true
}

func (d *decoder) number() uint64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 {
		d.isInvalid = true
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

func (d *decoder) text() []byte {
	length := d.number()
	if length > uint64(len(d.rest)) {
		d.isInvalid = true
		return nil
	}
	text := d.rest[:length]
	d.rest = d.rest[length:]
	return text
}
