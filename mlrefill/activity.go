package mlrefill

import "cmp"

// Activity is what a node has admitted to a service, and what callers have reported about it. Nodes
// exchange it, so that each one judges the service by all calls.
// One node's part is often too small for that, or missing.
type Activity struct {
	AdmittedTokens float64 `json:"admitted_tokens,omitempty"`
	AdmittedCalls  float64 `json:"admitted_calls,omitempty"`
	// Saturated reports that the node has denied calls for lack of capacity.
	Saturated bool `json:"saturated,omitempty"`
	// Calls have ended. They include Errors, which include the RateLimited calls with status 429.
	Calls       float64 `json:"calls,omitempty"`
	Errors      float64 `json:"errors,omitempty"`
	RateLimited float64 `json:"rate_limited,omitempty"`
	// LatencySum is the total of Timed calls, in seconds.
	Timed      float64 `json:"timed,omitempty"`
	LatencySum float64 `json:"latency_sum,omitempty"`
}

// Add adds a multiple of another activity.
func (a *Activity) Add(more Activity, factor float64) {
	a.AdmittedTokens += factor * more.AdmittedTokens
	a.AdmittedCalls += factor * more.AdmittedCalls
	a.Saturated = a.Saturated || more.Saturated
	a.Calls += factor * more.Calls
	a.Errors += factor * more.Errors
	a.RateLimited += factor * more.RateLimited
	a.Timed += factor * more.Timed
	a.LatencySum += factor * more.LatencySum
}

// PerSecond divides the activity by its duration.
func (a *Activity) PerSecond(seconds float64) (rates Activity) {
	rates.Add(*a, 1/seconds)
	return rates
}

// Valid reports whether the numbers are usable.
func (a *Activity) Valid() bool {
	for _, x := range [...]float64{a.AdmittedTokens, a.AdmittedCalls, a.Calls, a.Errors, a.RateLimited, a.Timed, a.LatencySum} {
		if !isValid(x) {
			return false
		}
	}
	return a.RateLimited <= a.Errors && a.Errors <= a.Calls
}

// Traffic converts the activity of some seconds, in which a mean call has each tokens.
func (a *Activity) Traffic(seconds, each float64) Traffic {
	return Traffic{
		Seconds: seconds, Admitted: a.AdmittedTokens, Each: each, Saturated: a.Saturated,
		Calls: a.Calls, Errors: a.Errors, RateLimited: a.RateLimited, Latency: a.LatencySum / cmp.Or(a.Timed, 1),
	}
}
