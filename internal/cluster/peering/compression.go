package peering

import (
	"fmt"

	"github.com/minio/minlz"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/core/antientropy"
)

// isCompressible reports whether a push travels compressed. The records of a metered call repeat the
// names of its agent, its model and its node many times. Rows of buckets alone would not repay the
// work. Pages with anything else stay plain, because their length would tell an observer whether a
// stored value resembles a secret beside it.
func (p *push) isCompressible() bool { return p.content == hasCalls }

// compress replaces the pages in s.message, which follow its flags.
func (s *stream) compress() (err error) {
	pages := s.message[1:]
	if s.block, err = minlz.Encode(s.block[:cap(s.block)], pages, minlz.LevelFastest); err != nil {
		return err // The pages exceed what a peer accepts.
	}
	s.saved = len(pages) - len(s.block)
	s.message = append(s.message[:1], s.block...)
	return nil
}

// decompress returns pages that are valid until its next call.
func (s *stream) decompress(block []byte) (_ []byte, err error) {
	if size, err := minlz.DecodedLen(block); err == nil && size > api.MaxPeerBody {
		return nil, fmt.Errorf("%w: pages of more than %d bytes", antientropy.ErrMalformed, api.MaxPeerBody)
	}
	if s.block, err = minlz.Decode(s.block[:cap(s.block)], block); err != nil {
		return nil, fmt.Errorf("%w: %w", antientropy.ErrMalformed, err)
	}
	return s.block, nil
}
