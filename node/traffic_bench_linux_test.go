//go:build !otheros

package node

import (
	"fmt"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/traffic"
	"github.com/openclaw/clawd/ratelimit"
)

// cpuOf returns the CPU time that the process, or the calling thread, uses for some work.
func cpuOf(b *testing.B, who int, work func()) time.Duration {
	read := func() time.Duration {
		var u syscall.Rusage
		if err := syscall.Getrusage(who, &u); err != nil {
			b.Fatal(err)
		}
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	before := read()
	work()
	return read() - before
}

// BenchmarkHistory compares the costs of the history of traffic with the CPU time that the node needs
// for a call of consume over loopback. That call is too long to show a difference of 1 %, so the cost
// of counting comes from calls within the process, with and without the history in turns.
func BenchmarkHistory(b *testing.B) {
	const calls, policies = 50_000, 1000
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	n := openHot(b)
	c := dialHot(b, n.HTTPAddr())
	requests, _ := hotRequests("full")
	month := traffic.New(b.TempDir(), 0)
	for age := traffic.SumsAge - time.Hour; age >= 0; age -= time.Hour {
		now := crdt.Instant{Wall: time.Now().Add(-age).UnixMilli()}
		for p := range policies {
			series := traffic.Series{Tenant: api.DefaultTenant, Kind: traffic.Policy, Name: fmt.Sprint("policy-", p)}
			month.Add(now.Wall, &series, &traffic.Counts{Allowed: 40_000, Denied: 900, AllowedTokens: 9_000_000, DeniedTokens: 200_000})
		}
		if err := month.Save(now); err != nil {
			b.Fatal(err)
		}
	}
	decide := func(history *traffic.History, call *api.Call) time.Duration {
		n.telemetry.Traffic = history
		return cpuOf(b, syscall.RUSAGE_THREAD, func() {
			for range calls / max(len(call.Batch), 1) {
				if err := n.service.Admit(b.Context(), call); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	single := api.Call{Request: check("full-1", 1)}
	batch := api.Call{Batch: make([]ratelimit.Request, 1000), Decisions: make([]ratelimit.Decision, 1000)}
	for i := range batch.Batch {
		batch.Batch[i] = *check(fmt.Sprint("full-", i), 1)
	}
	var counting, chart []float64
	for b.Loop() {
		without, with := decide(nil, &single), decide(n.traffic, &single)
		inBatch := -decide(nil, &batch) + decide(n.traffic, &batch)
		var ofClient time.Duration
		overLoopback := cpuOf(b, syscall.RUSAGE_SELF, func() {
			ofClient = cpuOf(b, syscall.RUSAGE_THREAD, func() {
				for i := range calls {
					c.ask(requests[i%len(requests)])
				}
			})
		}) - ofClient
		n.telemetry.Traffic = month
		query := cpuOf(b, syscall.RUSAGE_SELF, func() {
			got, err := n.service.Traffic(b.Context(), &api.TrafficQuery{Tenant: api.DefaultTenant, Last: traffic.SumsAge, Policies: policies, Agents: 20})
			if err != nil || len(got.Policies) != policies || got.Total.Denied != 720*policies*900 {
				b.Fatal(len(got.Policies), got.Total, err)
			}
		})
		counting, chart = append(counting, 100*float64(with-without)/float64(overLoopback)), append(chart, float64(query)/float64(overLoopback)*calls)
		b.Logf("a decision: %v without the history, %v with it, %v over loopback; in a batch, the history adds %v; the chart of a month: %v",
			without/calls, with/calls, overLoopback/calls, inBatch/calls, query)
	}
	b.ReportMetric(slices.Sorted(slices.Values(counting))[len(counting)/2], "%-of-consume")
	b.ReportMetric(slices.Sorted(slices.Values(chart))[len(chart)/2], "calls/month-chart")
}
