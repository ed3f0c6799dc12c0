package access

import (
	"sync/atomic"
	"time"
)

// Tenant is a name space with its quotas and its usage on this node.
type Tenant struct {
	name       string
	record     atomic.Pointer[TenantRecord] // nil = none is stored
	share      atomic.Int64                 // number of nodes that share the request rate; 0 = only this one
	rate       Meter
	rejections DelayLine // delays rejections

	// The limiter counts these while the quota bounds them.
	Agents  UsageCount // with rows: used within the last day
	KVBytes UsageCount
	changes Meter

	turns    chan struct{} // has an element for each Turn
	watchers atomic.Int64
	refused  [len(quotas)]atomic.Uint64
}

func newTenant(name string) *Tenant {
	return &Tenant{name: name, turns: make(chan struct{}, turnsPerTenant())}
}

// Name returns the tenant's name.
func (t *Tenant) Name() string { return t.name }

// Record returns the stored record; ok is false if there is none.
func (t *Tenant) Record() (r TenantRecord, ok bool) {
	if p := t.record.Load(); p != nil {
		return *p, true
	}
	return TenantRecord{}, false
}

// Quota returns the tenant's quota. Without a record, nothing is bounded.
func (t *Tenant) Quota() Quota {
	r, _ := t.Record()
	return r.Quota
}

func (t *Tenant) learn(r TenantRecord, stored bool) {
	if !stored {
		t.record.Store(nil)
		return
	}
	t.record.Store(&r)
}

// Share sets the number of nodes that share the tenant's request rate. Each admits an equal part.
func (t *Tenant) Share(nodes int) { t.share.Store(int64(nodes)) }

// Refuse counts a request that a quota rejected.
func (t *Tenant) Refuse(q QuotaName) { t.refused[q].Add(1) }

// Refused returns how many requests a quota has rejected on this node.
func (t *Tenant) Refused(q QuotaName) uint64 { return t.refused[q].Load() }

// RefusedInAll returns how many requests all quotas have rejected on this node.
func (t *Tenant) RefusedInAll() (sum uint64) {
	for i := range t.refused {
		sum += t.refused[i].Load()
	}
	return sum
}

// Take charges n requests to the tenant's rate. now is in ns of a monotonic clock. wait is 0 if they pass, else the time
// until they might.
func (t *Tenant) Take(now, n int64) (wait time.Duration) { return t.TakeMore(now, n, 0) }

// TakeMore is Take for a request that has already taken had.
func (t *Tenant) TakeMore(now, n, had int64) (wait time.Duration) {
	p := t.record.Load()
	if p == nil || p.Quota.RequestsPerSecond == 0 {
		return 0
	}
	if wait = t.rate.Take(now, n, had, p.Quota.RequestsPerSecond, max(1, t.share.Load())); wait > 0 {
		t.Refuse(RequestsPerSecond)
	}
	return wait
}

// GiveBack reverses a Take of n requests that has passed.
func (t *Tenant) GiveBack(n int64) {
	if rate := t.Quota().RequestsPerSecond; rate > 0 {
		t.rate.GiveBack(n, rate, max(1, t.share.Load()))
	}
}

const (
	// minImmediate is the rate of immediate rejections that every tenant has, however small its quota.
	minImmediate = 500
	// burstAhead permits bursts of immediate rejections, as when a page loads.
	burstAhead = 250 * time.Millisecond
	// maxDelay bounds the delay of a rejection.
	maxDelay = time.Second
)

// RejectionDelay returns the back-pressure delay of a rejected request. As many requests are rejected immediately as the
// quota admits. Further rejections are delayed, so that rejecting a tenant never costs other tenants more than serving it.
func (t *Tenant) RejectionDelay(now int64) time.Duration {
	rate := t.Quota().RequestsPerSecond / max(1, t.share.Load())
	return t.rejections.Join(now, max(rate, minImmediate), burstAhead, maxDelay)
}

// MayChange returns the time until the tenant may change one more bucket or key on this node. It charges nothing; Changed
// does.
func (t *Tenant) MayChange(now int64) (wait time.Duration) {
	if most := t.Quota().MergeShare; most > 0 {
		wait = t.changes.Wait(now, most)
	}
	return wait
}

// Changed charges changed buckets or keys. now is as in Take.
func (t *Tenant) Changed(now, n int64) {
	if most := t.Quota().MergeShare; most > 0 {
		t.changes.Charge(now, n, most)
	}
}

// Watch counts a change stream that opens. It returns false if the quota is reached. Unwatch counts its end.
func (t *Tenant) Watch() bool {
	n := t.watchers.Add(1)
	if q := t.Quota().Watchers; q > 0 && n > q {
		t.watchers.Add(-1)
		t.Refuse(Watchers)
		return false
	}
	return true
}

// Unwatch counts the end of a change stream.
func (t *Tenant) Unwatch() { t.watchers.Add(-1) }

// Watchers returns the number of open change streams.
func (t *Tenant) Watchers() int64 { return t.watchers.Load() }
