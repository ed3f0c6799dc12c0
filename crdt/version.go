package crdt

import "maps"

// VersionVector has for each run the seq up to which all of its rows are known, superseded or collected. A missing run
// counts as 0. The nil vector can be read, but not written.
type VersionVector map[Origin]uint64

// Get returns the seq up to which o is known.
func (v VersionVector) Get(o Origin) uint64 { return v[o] }

// Clone returns a copy. The clone of nil is empty and writable.
func (v VersionVector) Clone() VersionVector {
	c := make(VersionVector, len(v))
	maps.Copy(c, v)
	return c
}

// Covers reports whether no seq in other exceeds that in v.
func (v VersionVector) Covers(other VersionVector) bool {
	for o, seq := range other {
		if v[o] < seq {
			return false
		}
	}
	return true
}

// Merge raises v to the pointwise maximum of both and reports whether v changed.
func (v VersionVector) Merge(other VersionVector) (changed bool) {
	for o, seq := range other {
		if v[o] < seq {
			v[o] = seq
			changed = true
		}
	}
	return changed
}

// DigestBucket is the sum of the facts in one part of the key space. Two nodes with the same facts
// have the same sum, in whatever order the facts arrived.
type DigestBucket struct {
	Sum   [16]byte // sum of the facts' xxh3-128, mod 2^128, big endian
	Count uint64
}
