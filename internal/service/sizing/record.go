package sizing

import "math"

const (
	// Miss is the largest fraction of answers that exceed their forecast, in the long run.
	Miss = 0.05
	// Trusted is the number of answers that a record must have seen before it is used.
	Trusted = 20

	// remembered is the number of answers in a record. The next answer is the longest or the
	// second longest of all 40 with a chance of 2 in 40, which is Miss.
	remembered = 39
)

// record has the lengths of the latest answers to one kind of call.
type record struct {
	lengths         []uint32 // a ring, which grows with the first answers
	longest, second uint32
	seen, covered   uint64
}

// forecast returns the 95th percentile of the lengths. Until the ring is full, that is the longest.
func (r *record) forecast() int64 {
	if len(r.lengths) < remembered {
		return int64(r.longest)
	}
	return int64(r.second)
}

// observe records the length of an answer, and whether its forecast has covered it.
func (r *record) observe(tokens int64, isCovered bool) {
	length := uint32(min(max(tokens, 0), math.MaxUint32))
	if len(r.lengths) < remembered {
		r.lengths = append(r.lengths, length)
	} else {
		r.lengths[r.seen%remembered] = length
	}
	r.seen++
	if isCovered {
		r.covered++
	}
	r.longest, r.second = 0, 0
	for _, n := range r.lengths {
		r.second = max(r.second, min(n, r.longest))
		r.longest = max(r.longest, n)
	}
}
