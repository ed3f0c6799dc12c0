package telemetry

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
)

const (
	// SampleInterval is how often a node takes a sample of its activity.
	SampleInterval = time.Second
	// MaxSamples is how many of them a node keeps: five minutes, at most 200 kB.
	MaxSamples = 300
	// maxSampledPools limits the pools in a sample.
	maxSampledPools = 16
)

// Activity holds the samples of the last minutes. All readers wait for the next one
// on the same channel, so that an additional reader costs nothing.
type Activity struct {
	mu      sync.Mutex
	samples []wire.Pulse // oldest first, at most MaxSamples
	seq     uint64
	next    chan struct{}
}

func newActivity() *Activity { return &Activity{next: make(chan struct{})} }

// add numbers and stores a sample, and wakes the readers.
func (a *Activity) add(p wire.Pulse) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.seq++
	p.Seq = a.seq
	// Readers may still use the old samples, so the array is never overwritten: append
	// moves to a new one from time to time.
	a.samples = append(a.samples[max(len(a.samples)+1-MaxSamples, 0):], p)
	close(a.next)
	a.next = make(chan struct{})
}

// Since returns the samples numbered above seq, and a channel that is closed with the
// next sample.
func (a *Activity) Since(seq uint64) ([]wire.Pulse, <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if seq >= a.seq {
		return nil, a.next
	}
	missing := int(min(a.seq-seq, uint64(len(a.samples))))
	return a.samples[len(a.samples)-missing:], a.next
}

// Sampler takes the samples of a node. Only one goroutine may use it.
type Sampler struct {
	state *State
	last  totals
}

// NewSampler returns a Sampler whose first sample covers the time from now on.
func (s *State) NewSampler() *Sampler { return &Sampler{state: s, last: s.totals()} }

// Sample adds a sample for the time since the previous one.
func (s *Sampler) Sample() {
	now := s.state.totals()
	s.state.Recorder.Activity.add(s.state.sample(&s.last, &now))
	s.last = now
}

// totals are the counters from which rates are calculated.
type totals struct {
	at                          crdt.Instant
	allowed, denied             float64
	allowedTokens, deniedTokens float64
	pushed, pulled              float64
	replica                     replica.Stats
}

func (s *State) totals() totals {
	r, now := s.Recorder, s.Now()
	var edges [4]uint64 // they have no samples of their own
	if s.OfEdges != nil {
		edges = s.OfEdges()
	}
	return totals{
		at: now, allowed: valueOf(r.Allowed) + float64(edges[0]), denied: valueOf(r.Denied) + float64(edges[1]),
		allowedTokens: valueOf(r.AllowedTokens) + float64(edges[2]), deniedTokens: valueOf(r.DeniedTokens) + float64(edges[3]),
		pushed: valueOf(s.PushedBytes), pulled: valueOf(s.PulledBytes), replica: s.Replica.Stats(now),
	}
}

// Decisions returns the allowed and the denied decisions of this node, and their whole tokens.
func (r *Recorder) Decisions() [4]uint64 {
	return [4]uint64{uint64(valueOf(r.Allowed)), uint64(valueOf(r.Denied)), uint64(valueOf(r.AllowedTokens)), uint64(valueOf(r.DeniedTokens))}
}

func valueOf(c prometheus.Counter) float64 {
	var out dto.Metric
	if c.Write(&out) != nil {
		return 0 // counters return no error
	}
	return out.GetCounter().GetValue()
}

func (s *State) sample(last, now *totals) wire.Pulse {
	seconds := max(time.Duration(now.at.Mono-last.at.Mono).Seconds(), time.Millisecond.Seconds())
	rate := func(was, is float64) float64 { return max(is-was, 0) / seconds }
	bound, debt := s.overshoot(now.at)
	p := wire.Pulse{
		AtMS: now.at.Wall, StalenessMS: now.replica.Buckets.Staleness.Milliseconds(), Degraded: s.Health.Details(),
		Down: s.Down(), Pools: s.samplePools(now.at),
		Limiter: &wire.LimiterPulse{
			Allowed: rate(last.allowed, now.allowed), Denied: rate(last.denied, now.denied),
			AllowedTokens: rate(last.allowedTokens, now.allowedTokens), DeniedTokens: rate(last.deniedTokens, now.deniedTokens),
			MergedRows:  rate(float64(last.replica.Buckets.Merged), float64(now.replica.Buckets.Merged)),
			PushedBytes: rate(last.pushed, now.pushed), PulledBytes: rate(last.pulled, now.pulled),
			Overshoot: roundUp(bound), Debt: roundUp(debt), Agents: now.replica.Buckets.Resident,
		},
	}
	if s.Sidecar != nil {
		p.Limiter.Sidecar = s.Sidecar()
	}
	p.PeersAlive, p.PeersSilent = s.Peers()
	if at, ok := s.Latency.Since(0.5, 0.99); ok {
		p50, p99 := at[0]*1000, at[1]*1000
		p.Limiter.P50MS, p.Limiter.P99MS = &p50, &p99
	}
	return p
}

// roundUp converts µtok to tokens.
func roundUp(amount int64) int64 { return (amount + ratelimit.Token - 1) / ratelimit.Token }

func (s *State) samplePools(now crdt.Instant) []wire.PoolPulse {
	pools := s.Refill.Pools()
	pools = pools[:min(len(pools), maxSampledPools)]
	list := make([]wire.PoolPulse, 0, len(pools))
	for _, p := range pools {
		v := p.View(now.Mono)
		list = append(list, wire.PoolPulse{
			Tenant: p.Tenant(), Name: p.Name(), Offered: v.Last.Offered, Admitted: v.Last.Admitted,
			Forecast: v.Forecast.Mean, Bound: v.Forecast.Bound, Agreed: v.Agreed, Part: v.Part, Fallback: !v.Plan.Trusted,
		})
	}
	return list
}
