package antientropy

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"

	"github.com/openclaw/clawd/crdt"
)

// shortPageVersion begins a page without its sender and its run, which are those of the previous page of the stream. Its checksum
// is that of the whole page.
const shortPageVersion = 0x12

// clockBytes is the size of the clock of a page, which lies between the sender and the run.
const clockBytes = 8

// Stream removes from the messages of one connection what they repeat. Each end has its own, and passes every message through it
// in order.
type Stream struct {
	sender, run []byte             // as the last whole page encodes them
	durable     crdt.VersionVector // of the last acknowledgement
}

// Shorten appends framed pages to b, without the parts that they repeat.
func (s *Stream) Shorten(b, frames []byte) ([]byte, error) {
	err := eachFrame(frames, func(page []byte) error {
		clock := len(s.sender)
		run, rest := clock+clockBytes, clock+clockBytes+len(s.run)
		if clock == 0 || len(page) < rest || !bytes.HasPrefix(page, s.sender) || !bytes.Equal(page[run:rest], s.run) {
			b = AppendFrame(b, page)
			return s.remember(page)
		}
		b = binary.AppendUvarint(b, uint64(1+clockBytes+len(page)-rest))
		b = append(append(append(b, shortPageVersion), page[clock:run]...), page[rest:]...)
		return nil
	})
	return b, err
}

// Expand is the reverse of Shorten. It fails if the result has more than limit bytes.
func (s *Stream) Expand(b, frames []byte, limit int) ([]byte, error) {
	err := eachFrame(frames, func(page []byte) error {
		if len(page) <= clockBytes || page[0] != shortPageVersion {
			b = AppendFrame(b, page)
			return s.remember(page)
		}
		b = binary.AppendUvarint(b, uint64(len(s.sender)+len(s.run)+len(page)-1))
		b = append(append(b, s.sender...), page[1:1+clockBytes]...)
		if b = append(append(b, s.run...), page[1+clockBytes:]...); len(b) > limit {
			return fmt.Errorf("%w: pages of more than %d bytes", ErrMalformed, limit)
		}
		return nil
	})
	return b, err
}

// remember keeps the sender and the run of a whole page.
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
	s.sender, s.run = bytes.Clone(page[:clock]), bytes.Clone(page[clock+clockBytes:position()])
	return nil
}

func eachFrame(frames []byte, do func(message []byte) error) error {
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

// ShortenAck leaves in an acknowledgement only the entries that have changed since the previous one. If an entry is gone, it leaves all,
// and whole is true.
func (s *Stream) ShortenAck(a *Ack) (whole bool) {
	previous := s.durable
	s.durable = a.Durable
	for o := range previous {
		if _, stays := a.Durable[o]; !stays {
			return true
		}
	}
	a.Durable = make(crdt.VersionVector)
	for o, seq := range s.durable {
		if before, known := previous[o]; !known || seq != before {
			a.Durable[o] = seq
		}
	}
	return false
}

// ExpandAck is the reverse of ShortenAck.
func (s *Stream) ExpandAck(a *Ack, whole bool) {
	if !whole && s.durable != nil {
		all := maps.Clone(s.durable) // the receiver of the previous one keeps it
		maps.Copy(all, a.Durable)
		a.Durable = all
	}
	s.durable = a.Durable
}
