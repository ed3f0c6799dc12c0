package ratelimit

// Reading is the consumption of a budget at one instant of its period.
type Reading struct {
	At    int64 // unix ms
	Spent int64
}

// Trend keeps two readings of a budget, from which its recent rate follows. The zero value has none.
type Trend struct{ older, newer Reading }

// trendSteps is the number of readings in a period: a daily budget has one every hour.
const trendSteps = 24

// Observe records a reading if one is due. It returns the reading since which to measure the rate: one that is at least a
// step old, or the zero value.
func (t *Trend) Observe(now Reading, p *Period) Reading {
	if now.At-t.newer.At >= (p.End-p.Start)/trendSteps {
		t.older, t.newer = t.newer, now
	}
	return t.older
}

// Forecast returns when a budget of the given size is exhausted if consumption continues as it did between two readings.
// ok is false if it is exhausted already, or lasts until end.
func Forecast(since, now Reading, size, end int64) (at int64, ok bool) {
	left, spent := size-now.Spent, now.Spent-since.Spent
	if left <= 0 || spent <= 0 || now.At <= since.At {
		return 0, false
	}
	lasts := float64(left) / float64(spent) * float64(now.At-since.At)
	if lasts >= float64(end-now.At) {
		return 0, false
	}
	return now.At + int64(lasts), true
}
