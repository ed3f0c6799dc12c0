package register

import (
	"bytes"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/openclaw/clawd/crdt"
)

func TestTheCacheReturnsTheLastStateOrNothing(t *testing.T) {
	const most = 64 << 10
	c, random := newCache(most), rand.New(rand.NewPCG(1, 1))
	c.dropped = math.MaxUint32 - 20 // the numbers of segments wrap
	want, hits := map[string]crdt.Register{}, 0
	for i := range 20_000 {
		key := strconv.Itoa(random.IntN(500))
		got, found, known := c.get(key)
		last := want[key]
		next := crdt.Register{}
		if i%7 != 0 {
			next = crdt.Register{
				Value: bytes.Repeat([]byte{byte(i)}, random.IntN(220)), Meta: key[:i%2], Deleted: i%5 == 0,
				Version: crdt.HLC(random.Uint64() | 1), Writer: crdt.NodeID(random.Uint64()), ExpiresAt: random.Int64(),
				Origin: crdt.Origin(random.Uint64()), Gen: random.Uint32(), Seq: random.Uint64(),
			}
		}
		want[key] = next
		c.put(key, &next, next.Version != 0) // must not change got
		if known {
			hits++
			if !got.Equal(last) || found != (last.Version != 0) {
				t.Fatalf("key %s is %+v, want %+v", key, got, last)
			}
		}
		if c.bytes() > most {
			t.Fatalf("the cache has %d bytes", c.bytes())
		}
	}
	if hits < 5000 {
		t.Errorf("only %d hits", hits)
	}
}
