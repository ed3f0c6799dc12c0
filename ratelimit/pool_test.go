package ratelimit

import "testing"

func TestOnlyAPoolWithAnUpstreamMayWaitForMinutes(t *testing.T) {
	for _, c := range []struct {
		upstream string
		ms       int64
		isValid  bool
	}{{"ollama", 600_000, true}, {"ollama", MaxTurnWaitMS + 1, false}, {"", 60_000, true}, {"", 60_001, false}} {
		p := Pool{Upstream: c.upstream, CapacityPerSecond: Whole(1), MaxQueueDelayMS: &c.ms}
		if err := p.Validate(); (err == nil) != c.isValid {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
