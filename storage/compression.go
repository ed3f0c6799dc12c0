package storage

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/openclaw/clawd/crdt"
)

// lastLevelBlockBytes is four times Pebble's default. A smaller block has too few claims to compress what they have in common.
const lastLevelBlockBytes = 16 << 10

// setCompression chooses the compression of each level.
//
// The claims of usage events fill most of a large store, and are rarely read again. So the last level, which has nine tenths of
// the data, compresses them with Zstandard. All other keys get Pebble's fastest method.
func setCompression(opts *pebble.Options) {
	for i := range opts.Levels {
		opts.Levels[i].Compression = always(sstable.SnappyCompression)
	}
	opts.Levels[0].Compression = always(sstable.NoCompression) // Level 0 is compacted soon after it is written.
	last := &opts.Levels[len(opts.Levels)-1]
	last.Compression = always(sstable.ZstdCompression)
	last.BlockSize = lastLevelBlockBytes
	opts.Experimental.SpanPolicyFunc = fastExceptForClaims
}

func always(profile *sstable.CompressionProfile) func() *sstable.CompressionProfile {
	return func() *sstable.CompressionProfile { return profile }
}

// fastExceptForClaims returns the policy for the keys from start to end. Without an end, it applies to all further keys.
func fastExceptForClaims(start []byte) (policy pebble.SpanPolicy, end []byte, err error) {
	claims := append([]byte(registerSpace), crdt.SpaceClaim)
	fast := pebble.SpanPolicy{PreferFastCompression: true}
	switch {
	case bytes.HasPrefix(start, claims):
		return pebble.SpanPolicy{}, prefixEnd(claims), nil
	case bytes.Compare(start, claims) < 0:
		return fast, claims, nil
	}
	return fast, nil, nil
}
