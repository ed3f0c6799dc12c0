package antientropy

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/openclaw/clawd/crdt"
)

// shortPageVersion begins a page without its sender and its run, which are those of the previous
// page of the stream. The numbers of its head are varints of their differences from that page. The
// entries follow, and the checksum is that of the whole page.
const shortPageVersion = 0x13

// headNumbers are the seven numbers of an encoded page before its entries. Page.Append encodes it
// like this:
//
//	version, cluster, node | clock | run | session | 5 varints | entries | checksum
//
// This file calls the first three fields together the sender. The clock and the session have eight
// bytes each.
//
// The varints are FromSeq, AfterSeq, the flags, Upto and Stable. The flags are one byte below 0x80,
// and so read as a varint.
type headNumbers [7]uint64

const (
	headClock = iota
	headSession
	headVarints
	fixedBytes = 8
)

// Stream removes from the messages of one connection what they repeat. Each end has its own, and
// passes every message through it in order.
type Stream struct {
	sender, run []byte        // as the last whole page encodes them
	head        headNumbers   // of the last page
	ack         Ack           // the last one
	runs        []crdt.Origin // of ack, in ascending order
}

// Shorten appends framed pages to b, without the parts that they repeat.
func (s *Stream) Shorten(b, frames []byte) ([]byte, error) {
	err := EachFrame(frames, func(page []byte) error {
		head, rest, ok := s.split(page)
		if !ok {
			b = AppendFrame(b, page)
			return s.remember(page)
		}
		short := append(make([]byte, 0, 1+len(head)*binary.MaxVarintLen64), shortPageVersion)
		for i := range head {
			short = binary.AppendVarint(short, int64(head[i]-s.head[i]))
		}
		b, s.head = append(append(binary.AppendUvarint(b, uint64(len(short)+len(rest))), short...), rest...), head
		return nil
	})
	return b, err
}

// Expand is the reverse of Shorten. It fails if the result has more than limit bytes.
func (s *Stream) Expand(b, frames []byte, limit int) ([]byte, error) {
	err := EachFrame(frames, func(page []byte) error {
		if len(page) == 0 || page[0] != shortPageVersion {
			b = AppendFrame(b, page)
			return s.remember(page)
		}
		rest := page[1:]
		for i := range s.head {
			difference, width := binary.Varint(rest)
			if width <= 0 {
				return fmt.Errorf("%w: truncated page", ErrMalformed)
			}
			s.head[i], rest = s.head[i]+uint64(difference), rest[width:]
		}
		numbers := binary.BigEndian.AppendUint64(make([]byte, 0, len(s.head)*binary.MaxVarintLen64), s.head[headSession])
		for _, n := range s.head[headVarints:] {
			numbers = binary.AppendUvarint(numbers, n)
		}
		b = binary.AppendUvarint(b, uint64(len(s.sender)+fixedBytes+len(s.run)+len(numbers)+len(rest)))
		b = binary.BigEndian.AppendUint64(append(b, s.sender...), s.head[headClock])
		if b = append(append(append(b, s.run...), numbers...), rest...); len(b) > limit {
			return fmt.Errorf("%w: pages of more than %d bytes", ErrMalformed, limit)
		}
		return nil
	})
	return b, err
}

// split returns the numbers of the head of a page, and what follows them. ok is false unless the
// page has the sender and the run of the last whole one.
func (s *Stream) split(page []byte) (head headNumbers, rest []byte, ok bool) {
	rest = page
	// Each of the two fixed numbers follows bytes that the page must repeat: the clock follows the
	// sender, and the session follows the run. Both are empty before the first whole page.
	for i, repeated := range [...][]byte{headClock: s.sender, headSession: s.run} {
		if rest, ok = bytes.CutPrefix(rest, repeated); !ok || len(repeated) == 0 || len(rest) < fixedBytes {
			return head, nil, false
		}
		head[i], rest = binary.BigEndian.Uint64(rest), rest[fixedBytes:]
	}
	for i := headVarints; i < len(head); i++ {
		n, width := binary.Uvarint(rest)
		if width <= 0 {
			return head, nil, false
		}
		head[i], rest = n, rest[width:]
	}
	return head, rest, true
}

// remember keeps the sender, the run and the numbers of a whole page.
func (s *Stream) remember(page []byte) error {
	d, err := crdt.Open(page, pageVersion)
	if err != nil {
		return malformed(err)
	}
	size := d.Len()
	position := func() int { return 1 + size - d.Len() }
	d.Bytes(MaxName) // the cluster
	d.Uint64()       // the node
	clock := position()
	d.Uint64()
	d.Run()
	if d.Err() != nil {
		return malformed(d.Err())
	}
	s.sender, s.run = bytes.Clone(page[:clock]), bytes.Clone(page[clock+fixedBytes:position()])
	s.head, _, _ = s.split(page) // DecodePage rejects a page that ends in its head
	return nil
}

// EachFrame calls do with each message of a body, without copying it.
func EachFrame(frames []byte, do func(message []byte) error) error {
	for len(frames) > 0 {
		n, width := binary.Uvarint(frames)
		if width <= 0 || n > uint64(len(frames)-width) {
			return fmt.Errorf("%w: truncated frame", ErrMalformed)
		}
		if err := do(frames[width:][:n]); err != nil {
			return err
		}
		frames = frames[width:][n:]
	}
	return nil
}

// shortAckVersion begins an acknowledgement with the sender and the runs of the previous one. It
// has the difference of the clock, and for each entry that has changed, its position in the order
// of the runs and its difference.
const shortAckVersion = 0x22

// AppendAck appends an acknowledgement to b, without the parts that it repeats. The caller must
// not change its vector afterwards.
func (s *Stream) AppendAck(b []byte, a *Ack) []byte {
	gone := func(run crdt.Origin) bool { _, stays := a.Durable[run]; return !stays }
	if a.From != s.ack.From || len(a.Durable) != len(s.runs) || slices.ContainsFunc(s.runs, gone) {
		s.rememberAck(a)
		return a.Append(b)
	}
	start := len(b)
	b = binary.AppendVarint(append(b, shortAckVersion), int64(a.Clock-s.ack.Clock))
	for i, run := range s.runs {
		if difference := a.Durable[run] - s.ack.Durable[run]; difference != 0 {
			b = binary.AppendVarint(binary.AppendUvarint(b, uint64(i)), int64(difference))
		}
	}
	s.ack = *a
	return crdt.Seal(b, start)
}

// ReadAck is the reverse of AppendAck.
func (s *Stream) ReadAck(b []byte) (*Ack, error) {
	if IsAck(b) {
		a, err := DecodeAck(b)
		if err == nil {
			s.rememberAck(a)
		}
		return a, err
	}
	d, err := crdt.Open(b, shortAckVersion)
	if err != nil {
		return nil, malformed(err)
	}
	// The receiver of the previous acknowledgement keeps its vector.
	a := &Ack{From: s.ack.From, Clock: s.ack.Clock + crdt.HLC(d.Varint()), Durable: maps.Clone(s.ack.Durable)}
	for d.Err() == nil && d.Len() > 0 {
		i := d.Uvarint()
		if i >= uint64(len(s.runs)) {
			return nil, fmt.Errorf("%w: acknowledgement of an unknown run", ErrMalformed)
		}
		a.Durable[s.runs[i]] += uint64(d.Varint())
	}
	if err := d.End(); err != nil {
		return nil, malformed(err)
	}
	s.ack = *a
	return a, nil
}

func (s *Stream) rememberAck(whole *Ack) {
	s.ack, s.runs = *whole, slices.Sorted(maps.Keys(whole.Durable))
}
