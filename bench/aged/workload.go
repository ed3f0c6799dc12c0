package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"

	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// workload is a service whose customers call equally often, at random times.
type workload struct {
	customers int
	perSecond float64 // metered calls of all customers
	days      int     // the age of the store
	// withoutCalls leaves out all but the daily sums, so that many customers can be written quickly.
	withoutCalls bool
}

func (w workload) String() string {
	return fmt.Sprintf("%d customers, %g calls/s", w.customers, w.perSecond)
}

// reduced returns a workload with fewer customers, each of whom calls as often as before.
func (w workload) reduced(by int) workload {
	w.customers /= by
	w.perSecond /= float64(by)
	return w
}

const (
	planName   = "pro"
	model      = "gpt-5-mini"
	heldTokens = 500
)

// planText is the paid plan of the guide, with limits that deny no call. It takes the rate.
const planText = `{"name": "pro", "limits": [
	{"name": "rate", "unit": "requests", "capacity": %[1]d, "refill_rate": %[1]d, "interval_seconds": 60},
	{"name": "monthly", "capacity": 1000000000, "window": {"unit": "month"}},
	{"name": "parallel", "unit": "concurrency", "capacity": 100}]}`

const planRate = 60_000

func plan() (p ratelimit.Policy, err error) {
	err = json.Unmarshal(fmt.Appendf(nil, planText, planRate), &p)
	return p, err
}

func customer(i int) string { return "customer:" + strconv.Itoa(100_000+i) }

// usageOf returns the usage of some calls.
func usageOf(calls uint64, random *rand.Rand) rating.Usage {
	return rating.Usage{Requests: calls, InputTokens: calls + random.Uint64N(300*calls), OutputTokens: calls + random.Uint64N(200*calls)}
}
