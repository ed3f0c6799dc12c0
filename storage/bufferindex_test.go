package storage

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// A snapshot sees a tombstone from the first commit that wrote it, whichever list has it, and a drain meets each one.
func TestTombstonesOfManyCommits(t *testing.T) {
	const commits, perCommit, seqs = 150, 25, 3000
	var index originIndex
	random, first := rand.New(rand.NewPCG(1, 1)), map[uint64]int{}
	for commit := range commits {
		var added []indexTombstone
		for _, seq := range slices.Sorted(slices.Values(random.Perm(seqs)[:perCommit])) {
			added = append(added, indexTombstone{uint64(seq), uint32(commit)})
			if _, known := first[uint64(seq)]; !known {
				first[uint64(seq)] = commit
			}
		}
		index.addTombstones(added)
	}
	for seq := range uint64(seqs) {
		if commit, known := first[seq]; index.hides(seq, commit) || index.hides(seq, commit+1) != known {
			t.Fatalf("seq %d, first deleted by commit %d (%v)", seq, commit, known)
		}
	}
	if index.tombstone(commits*perCommit-1) == nil || index.tombstone(commits*perCommit) != nil {
		t.Errorf("the lists have %d and %d tombstones", index.tombstones[0].len, index.tombstones[1].len)
	}
}
