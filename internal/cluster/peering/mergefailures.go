package peering

import (
	"cmp"
	"sync"
	"time"
)

// mergeGrace is how long the pulls of a node may fail at its own store before it is degraded.
const mergeGrace = 10 * time.Second

// mergeFailures has the unbroken series of pulls whose pages this node could not merge.
type mergeFailures struct {
	mu          sync.Mutex
	first, last time.Time
}

func (f *mergeFailures) add() (isFirst bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	isFirst = f.first.IsZero()
	f.last = time.Now()
	f.first = cmp.Or(f.first, f.last)
	return isFirst
}

func (f *mergeFailures) end() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.first = time.Time{}
	f.last = time.Time{}
}

// describe leaves the error to the log, because it can name a key, and the status needs no API key.
func (f *mergeFailures) describe() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.last.Sub(f.first) < mergeGrace || time.Since(f.last) > time.Minute {
		return ""
	}
	return "this node cannot merge the changes of its peers, so its data are outdated: " +
		"its log has the cause; if the store is damaged, rebuild it"
}
