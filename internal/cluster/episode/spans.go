package episode

import (
	"math"
	"slices"
	"time"
)

// An operator who sees a peak of denials wants to know whose they were. The times of an episode's
// first and last denial cannot tell that: an agent may be denied once a minute all day, and 10,000
// times at 02:00. An episode that lasts beyond one minute of the clock therefore divides its count
// among a few spans. Each further minute with a denial adds a span. If there are too many, the two
// neighbours with the most similar rates become one. In the example, the minute at 02:00 keeps its
// own span, and the rest of the day melts into the others.

const (
	maxSpans = 8
	minuteMS = int64(time.Minute / time.Millisecond)
)

// span counts the denials from the start of one minute to the end of another, in minutes since 1970.
type span struct {
	First int32  `json:"f"`
	Last  int32  `json:"l"`
	Count uint64 `json:"n"`
}

func minuteOf(ms int64) int32 { return int32(ms / minuteMS) }

func (s span) minutes() float64 { return float64(s.Last - s.First + 1) }

// asSpan is the only span of an episode that has none.
func (e *Episode) asSpan() span { return span{minuteOf(e.First), minuteOf(e.Last), e.Count} }

// addToSpans notes the denials of a later episode. It must run before they are added to e itself.
func (e *Episode) addToSpans(later *Episode) {
	isInLastMinute := minuteOf(later.Last) <= minuteOf(e.Last)
	switch {
	case isInLastMinute && len(e.spans) == 0:
		return
	case isInLastMinute:
		e.spans[len(e.spans)-1].Count += later.Count
		return
	case len(e.spans) == 0:
		e.spans = []span{e.asSpan()}
	case len(e.spans) >= maxSpans:
		e.spans = joinMostSimilar(e.spans)
	}
	e.spans = append(e.spans, span{max(minuteOf(later.First), minuteOf(e.Last)+1), minuteOf(later.Last), later.Count})
}

// joinMostSimilar joins the two neighbours whose joining moves the fewest denials to other minutes.
func joinMostSimilar(spans []span) []span {
	joined := func(i int) span { return span{spans[i].First, spans[i+1].Last, spans[i].Count + spans[i+1].Count} }
	best, leastMoved := 0, math.Inf(1)
	for i := range len(spans) - 1 {
		rate := float64(joined(i).Count) / joined(i).minutes()
		var moved float64
		for _, s := range spans[i : i+2] {
			moved += max(float64(s.Count)-rate*s.minutes(), 0)
		}
		if moved < leastMoved {
			best, leastMoved = i, moved
		}
	}
	spans[best] = joined(best)
	return slices.Delete(spans, best+1, best+2)
}

// CountWithin returns the denials from the start of one minute until the start of another, both in
// unix ms. If only a part of a span lies in that time, the result is an estimate.
func (e *Episode) CountWithin(from, to int64) (count uint64, isExact bool) {
	spans := e.spans
	if len(spans) == 0 {
		spans = []span{e.asSpan()}
	}
	isExact = true
	for _, s := range spans {
		within := span{First: max(s.First, minuteOf(from)), Last: min(s.Last, minuteOf(to)-1)}
		switch {
		case within.First > within.Last:
		case within.minutes() == s.minutes():
			count += s.Count
		default:
			count += uint64(math.Round(float64(s.Count) * within.minutes() / s.minutes()))
			isExact = false
		}
	}
	return count, isExact
}
