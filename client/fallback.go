package client

import (
	"slices"
	"sync"
	"time"
)

const (
	localShare     = 0.5
	maxLocalAgents = 10_000
	// probePause separates the requests that ask a node during an outage.
	probePause = time.Second
)

// localBucket is the share of this process in the limit of an agent.
type localBucket struct {
	level, capacity, perSecond float64
	at                         time.Time
	// needsNode reports a strict limit or a stop.
	needsNode bool
}

// fallback decides for a middleware while no node answers. It is safe for concurrent use.
type fallback struct {
	mode Unavailable

	mu        sync.Mutex
	usual     localBucket // for an agent that no node has decided about
	buckets   map[string]localBucket
	nextProbe time.Time // zero unless there is an outage
}

func newFallback(mode Unavailable, limit *InlinePolicy) *fallback {
	f := &fallback{mode: mode, buckets: map[string]localBucket{}}
	if limit != nil && limit.IntervalSeconds > 0 {
		f.usual.capacity = max(localShare*float64(limit.Capacity), 1)
		f.usual.perSecond = localShare * float64(limit.RefillRate) / float64(limit.IntervalSeconds)
	}
	return f
}

func (f *fallback) mayAsk(now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Before(f.nextProbe) {
		return false
	}
	if !f.nextProbe.IsZero() {
		f.nextProbe = now.Add(probePause)
	}
	return true
}

func (f *fallback) noteOutage(now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nextProbe = now.Add(probePause)
}

func (f *fallback) learn(agent string, d *Decision, now time.Time) {
	b := localBucket{level: localShare * float64(d.Remaining), capacity: max(localShare*float64(d.Limit), 1), at: now}
	if d.ResetMS > 0 {
		b.perSecond = localShare * float64(d.Limit-d.Remaining) * 1000 / float64(d.ResetMS)
	}
	b.needsNode = d.Reason != "" || slices.ContainsFunc(d.Limits, func(l LimitState) bool { return l.Mode == "strict" })
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nextProbe = time.Time{}
	if d.Allowed {
		f.usual = b
	} else { // A denial need not list the limits.
		b.needsNode = b.needsNode || f.buckets[agent].needsNode
	}
	f.storeLocked(agent, b)
}

// storeLocked makes room by forgetting any agent. The caller has f.mu.
func (f *fallback) storeLocked(agent string, b localBucket) {
	if _, known := f.buckets[agent]; !known && len(f.buckets) >= maxLocalAgents {
		for other := range f.buckets {
			delete(f.buckets, other)
			break
		}
	}
	f.buckets[agent] = b
}

func (f *fallback) decide(agent string, tokens int64, now time.Time) (d Decision) {
	f.mu.Lock()
	defer f.mu.Unlock()
	b, known := f.buckets[agent]
	if !known {
		b = f.usual
		b.level = b.capacity
	}
	b.level = min(b.level+b.perSecond*max(now.Sub(b.at).Seconds(), 0), b.capacity)
	b.at = now
	d.Allowed = !b.needsNode && (f.mode == Allow || f.mode == DecideLocally && b.level >= float64(tokens))
	if d.Allowed {
		b.level -= float64(tokens)
	} else {
		d.RetryAfterMS = probePause.Milliseconds()
	}
	f.storeLocked(agent, b)
	return d
}
