package edge

import (
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
)

const (
	// noticeLife is the least time for which a notice stays in the log. It exceeds maxGap, so no edge node that keeps its cursor
	// misses one.
	noticeLife = 2 * maxGap
	// calmAfter is the time for which a contended bucket must have had tokens before edge nodes allow calls alone again.
	calmAfter = 5 * time.Second
)

// threshold is the largest difference from the true use that edge nodes may assume: a tenth of the limit, and a quarter of what is
// left. A budget becomes exact toward its end. A limit that refills repays an error as debt, and so keeps a hundredth.
func threshold(r *bucket.Reading) int64 {
	if r.Limit != nil {
		return min(r.Size/10, max((r.Size-r.Used)/4, r.Size/100))
	}
	return min(r.Size/10, max(r.Size-r.Used, r.Used-r.Most, 0)/4)
}

// entry is the last notice about a bucket.
type entry struct {
	bucket.Gauge
	number    uint64 // 0 once it is removed
	at        int64  // mono ns of the reading
	contended int64  // mono ns until which the bucket is contended; 0 = it is not
}

// place is a position in the log. It is outdated if its entry has another number.
type place struct {
	number uint64
	entry  *entry
}

// noticeLog has what edge nodes assume: the use in the last notice of a bucket, less the refill since. A bucket without a notice is full.
type noticeLog struct {
	most    int
	entries map[string]*entry
	places  []place // ascending
	last    uint64
	checked uint64 // number of the last place that recheck has seen
	crowded bool   // a notice found no room
}

// assumed returns the use that edge nodes assume of a bucket. They fill it by themselves when it is reset.
func (e *entry) assumed(now crdt.Instant, r *bucket.Reading) int64 {
	if e == nil || e.Reset != r.Reset {
		return 0
	}
	return r.Refilled(now, e.Used, now.Wall-(now.Mono-e.at)/int64(time.Millisecond))
}

// contention returns until when a bucket is contended, 0 if it is not. The floor forgives debt, so a bucket that edge nodes overdraw
// that far would admit the excess again and again.
func (e *entry) contention(now crdt.Instant, r *bucket.Reading) int64 {
	level, was := r.Size-r.Used, e != nil && e.contended != 0
	switch {
	case r.Limit == nil:
	case level <= r.Size/100-r.Limit.Floor/2, was && level < r.Size/2:
		return now.Mono + calmAfter.Nanoseconds()
	case was && now.Mono < e.contended:
		return e.contended
	}
	return 0
}

// check adds a notice if a reading differs significantly from what edge nodes assume, in either direction.
func (l *noticeLog) check(now crdt.Instant, r *bucket.Reading) {
	e := l.entries[r.Key]
	difference, contended := r.Used-e.assumed(now, r), e.contention(now, r)
	if max(difference, -difference) <= threshold(r) && (contended != 0) == (e != nil && e.contended != 0) {
		if e != nil {
			e.contended = contended
		}
		return
	}
	if e == nil {
		if len(l.entries) >= l.most {
			l.crowded = true
			return
		}
		e = &entry{Gauge: bucket.Gauge{Key: strings.Clone(r.Key)}}
		l.entries[e.Key] = e
	}
	l.last++
	e.Used = r.Used
	e.Reset = r.Reset
	e.number = l.last
	e.at = now.Mono
	e.contended = contended
	if l.places = append(l.places, place{l.last, e}); len(l.places) > 2*len(l.entries)+64 {
		l.places = slices.DeleteFunc(l.places, func(p place) bool { return p.number != p.entry.number })
	}
}

func (l *noticeLog) after(number uint64) []place {
	return l.places[sort.Search(len(l.places), func(i int) bool { return l.places[i].number > number }):]
}

// recheck reads some buckets with a notice again. A level also changes without consumption, by a new policy or a prediction that
// returns, and an edge node that denies reports nothing. It removes the notices that state nothing any more.
func (l *noticeLog) recheck(now crdt.Instant, buckets *bucket.Table) error {
	var due []*entry
	for _, p := range l.after(l.checked) {
		l.checked = p.number
		if p.number == p.entry.number {
			if due = append(due, p.entry); len(due) > min(len(l.entries)/20, 1000) {
				break
			}
		}
	}
	if len(l.after(l.checked)) == 0 {
		l.checked = 0
	}
	for _, e := range due {
		r, ok, err := buckets.Gauges.ReadGauge(now, e.Key)
		if err != nil {
			return err
		}
		if ok {
			l.check(now, &r)
		}
		if !ok && e.contended != 0 { // edge nodes must learn that it has ended
			l.check(now, &bucket.Reading{Gauge: e.Gauge})
		}
		if now.Mono-e.at >= noticeLife.Nanoseconds() && e.contended == 0 && (!ok || e.assumed(now, &r) == 0 && r.Used <= threshold(&r)) {
			e.number = 0
			delete(l.entries, e.Key)
		}
	}
	return nil
}

// fill adds the notices after the cursor of an answer, and moves the cursor. Those up to the number early lack the last report.
func (l *noticeLog) fill(now crdt.Instant, a *Answer, early uint64) {
	for _, p := range l.after(a.Cursor.Notice) {
		if len(a.Notices) == maxEntries {
			a.More = true
			return
		}
		a.Cursor.Notice = p.number
		if p.number == p.entry.number {
			e := p.entry
			age := (now.Mono - e.at) / int64(time.Millisecond)
			a.Notices = append(a.Notices, Notice{Gauge: e.Gauge, AgeMS: max(age, 0), Early: p.number <= early, Contended: e.contended != 0})
		}
	}
}
