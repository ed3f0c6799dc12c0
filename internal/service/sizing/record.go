package sizing

import "math"

const (
	// Miss is the target fraction of answers that exceed their forecast.
	Miss = 0.05
	// Trusted is the number of answers that a record must have seen before it is used.
	Trusted = 20

	step          = 0.1 // of z, after an answer that exceeds the bound
	zStart        = 2.0
	zLeast, zMost = -1.0, 8.0
	memory        = 32 // answers over which mean and deviation are averaged
)

// record describes the answers to one kind of call.
type record struct {
	mean, deviation float64 // mean and mean deviation of log2(tokens+1)
	z               float64 // deviations from the mean to the bound
	seen, covered   uint64
}

// bound returns the upper bound of log2(tokens+1).
func (r *record) bound() float64 { return r.mean + r.z*r.deviation }

// forecast returns the bound in tokens, at most limit.
func (r *record) forecast(limit int64) int64 {
	tokens := math.Ceil(math.Exp2(r.bound()) - 1)
	if !(tokens < float64(limit)) {
		return limit
	}
	return max(int64(tokens), 0)
}

// observe records the size of an answer. exceeded compares it with the forecast that was made
// for it: answers arrive out of order, short ones first, so the present bound already includes
// some of them.
func (r *record) observe(tokens int64, exceeded func(bound, y float64) bool) {
	y := math.Log2(float64(max(tokens, 0)) + 1)
	if r.seen == 0 {
		r.mean, r.z = y, zStart
	}
	r.seen++
	miss := 0.0
	if exceeded(r.bound(), y) {
		miss = 1
	} else {
		r.covered++
	}
	if r.seen > 1 {
		r.z = min(max(r.z+step*(miss-Miss), zLeast), zMost)
	}
	weight := 1 / float64(min(r.seen, memory))
	r.deviation += weight * (math.Abs(y-r.mean) - r.deviation)
	r.mean += weight * (y - r.mean)
}
