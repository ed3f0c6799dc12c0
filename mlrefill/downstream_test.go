package mlrefill

import "testing"

// service simulates one second in which a service gets a number of calls.
type service func(calls float64) Traffic

func failing(part float64) service {
	return func(calls float64) Traffic { return Traffic{Calls: calls, Errors: part * calls, Latency: 0.05} }
}

func TestEachLimitEndsWithItsCause(t *testing.T) {
	const demand = 200.0
	for name, tc := range map[string]struct {
		service     service
		least, most float64 // admitted in the incident's last second
		recovery    int     // seconds
	}{
		"an outage":          {failing(1), 8, 8, 4},
		"a quarter fails":    {failing(0.25), demand, demand, 0},
		"three in four fail": {failing(0.75), demand, demand, 0},
		"503 above 40 calls": {func(calls float64) Traffic {
			return Traffic{Calls: calls, Errors: max(calls-40, 0)}
		}, 40, 90, 2},
		"429 above 80 calls": {func(calls float64) Traffic {
			return Traffic{Calls: calls, Errors: max(calls-80, 0), RateLimited: max(calls-80, 0)}
		}, 70, 100, 30},
		"timeouts of earlier calls": {func(calls float64) Traffic {
			return Traffic{Calls: calls + 50, Errors: 50, Latency: 50 * 30 / (calls + 50)}
		}, demand, demand, 0},
	} {
		d := Downstream{Capacity: NewCapacity(2 * demand)}
		var now int64
		run := func(seconds int, s service) (admitted float64) {
			for range seconds {
				now += second
				admitted = min(d.Rate(), demand)
				traffic := s(admitted)
				traffic.Seconds = 1
				traffic.Admitted = admitted
				traffic.Each = 1
				traffic.MaxDelay = 0.2
				traffic.Saturated = admitted < demand
				d.Observe(now, traffic)
			}
			return admitted
		}
		run(60, failing(0))
		if got := run(30, tc.service); got < tc.least || got > tc.most {
			t.Errorf("%s: %.0f calls a second pass, want %v to %v", name, got, tc.least, tc.most)
		}
		if got := run(tc.recovery+1, failing(0)); got < demand {
			t.Errorf("%s: %.0f calls a second pass %d s after its end", name, got, tc.recovery)
		}
	}
}
