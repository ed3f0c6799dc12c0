package storage

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestChunkedListMergesLikeAStableSort(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	bySeq := func(a, b indexTombstone) int { return cmp.Compare(a.seq, b.seq) }
	var list chunkedList[indexTombstone]
	var want []indexTombstone
	for commit := uint32(0); len(want) < 3*listChunkLen; commit++ {
		added := make([]indexTombstone, rng.IntN(4)*rng.IntN(300))
		for i := range added {
			added[i] = indexTombstone{uint64(commit%5)*100 + rng.Uint64N(150), commit}
		}
		slices.SortFunc(added, bySeq)
		list.merge(added, func(a, b *indexTombstone) bool { return a.seq <= b.seq })
		want = append(want, added...)
	}
	slices.SortStableFunc(want, bySeq)
	if list.len != len(want) {
		t.Fatalf("%d elements, want %d", list.len, len(want))
	}
	for i := range want {
		if *list.at(i) != want[i] {
			t.Fatalf("element %d is %v, want %v", i, *list.at(i), want[i])
		}
	}
}
