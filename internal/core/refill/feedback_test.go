package refill

import (
	"testing"

	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

func TestNodesAgreeOnTheMedianUnlessAPeerJudgesAlone(t *testing.T) {
	for name, tc := range map[string]struct {
		activity *mlrefill.Activity
		age      int64
		want     float64
	}{
		"peers that tell their activity": {new(mlrefill.Activity), 0, 600},
		"statements without activity":    {nil, 0, 100},
		"silent peers":                   {new(mlrefill.Activity), quietStatement, 100},
		"lost peers":                     {new(mlrefill.Activity), peerSilence, 1000},
	} {
		r := newTestNode(t, 1)
		p := r.pool(poolOf1000())
		for node, capacity := range map[uint64]float64{2: 100, 3: 600} {
			p.hear(r.now, mlrefill.Statement{Node: node, Epoch: 1, Capacity: capacity, Activity: tc.activity}, false)
		}
		if got := p.View(r.now + tc.age).Agreed; got != tc.want {
			t.Errorf("%s: the capacity is %v, want %v", name, got, tc.want)
		}
	}
}

func TestANodeLearnsFromTheReportsToItsPeers(t *testing.T) {
	r := newTestNode(t, 1)
	p := r.pool(poolOf1000())
	outage := mlrefill.Statement{Node: 2, Activity: &mlrefill.Activity{AdmittedTokens: 500, AdmittedCalls: 500, Calls: 500, Errors: 500}}
	r.seconds(3, nil, poolPolicy(1), func() {
		outage.Epoch++
		p.hear(r.now, outage, false)
	})
	if got := p.View(r.now).Estimate; got > 50 {
		t.Errorf("the estimate is %v during an outage", got)
	}
	r.seconds(40, nil, poolPolicy(1), nil)
	if got := p.View(r.now).Estimate; got != 1000 {
		t.Errorf("the estimate is %v long after the last report", got)
	}
}

func TestASpentQuotaTakesTheSavedTokensOfAnAgent(t *testing.T) {
	policy := ratelimit.Policy{
		Name: "p", Match: "*", Capacity: 10_000, RefillRate: ratelimit.Whole(400), IntervalSeconds: ratelimit.Whole(1), MinRate: ratelimit.Whole(1),
	}
	for quota, keepsTokens := range map[float64]bool{50: false, 198: true} {
		r := newTestNode(t, 1)
		a := r.agent("a", policy)
		play := func(seconds int, accepted float64) {
			for range seconds {
				calls := float64(r.seconds(1, map[string]int{"a": 200}, policy, nil)["a"])
				rejected := max(calls-accepted, 0)
				r.c.ReportAgent(r.now, a.a, Outcome{Requests: calls, Errors: rejected, RateLimited: rejected})
			}
		}
		play(60, 200)
		play(2, quota)
		r.seconds(3, nil, policy, nil) // The agent makes no call right after the cut.
		if got := r.ask(a, 5000); got != keepsTokens {
			t.Errorf("under a quota of %v calls a second, a burst is admitted: %t", quota, got)
		}
		play(300, 200)
		if !r.ask(a, 5000) {
			t.Errorf("after a quota of %v calls a second, the agent saves no tokens", quota)
		}
	}
}

func TestTheTokensOfARejectedCallGoToNoOtherCaller(t *testing.T) {
	for quota, returns := range map[float64]bool{50: false, 200: true} {
		r := newTestNode(t, 1)
		p := r.pool(poolOf1000())
		for range 10 {
			calls := float64(r.seconds(1, map[string]int{"a": 200}, poolPolicy(1), nil)["a"])
			rejected := max(calls-quota, 0)
			p.Report(r.now, Outcome{Requests: calls, Errors: rejected, RateLimited: rejected})
		}
		p.part.Drain(r.now, 0)
		p.ReturnUnused(r.now, ratelimit.Token)
		if got := p.part.level(r.now) > 0; got != returns {
			t.Errorf("under a quota of %v calls a second, the token returns: %t", quota, got)
		}
	}
}
