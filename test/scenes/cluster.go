package scenes

import (
	"net/http"
	"time"

	"github.com/openclaw/clawd/internal/cli/refillsim"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

var forecastModel = mlrefill.NewModel(mlrefill.DefaultPrior())

const (
	peerRoundTrip = time.Millisecond
	// A statement arrives after the tick of the next one of three nodes.
	statementDelay = 0.34
)

// peerNetwork implements refillsim.Network.
type peerNetwork struct{ *clock }

func (peerNetwork) Delay() int64 { return int64(peerRoundTrip / 2) }

func (n peerNetwork) Schedule(at int64, run func(now int64)) {
	n.after(time.Duration(at-n.mono()).Seconds(), func() { run(n.mono()) })
}

// startCluster returns nodes that tick in turn. report runs before each tick of a node.
func startCluster[R any](c *clock, o refillsim.Options, decided func(R, int64, bool), report func(node int)) *refillsim.Cluster[R] {
	o.Model = forecastModel
	o.Network = peerNetwork{c}
	o.RoundTrip = peerRoundTrip
	cluster := refillsim.New(c.mono(), o, decided)
	for i, n := range cluster.Nodes {
		send := func() { n.Send(c.mono()) }
		tick := func() {
			report(i)
			n.Tick(c.mono())
			c.after(statementDelay, send)
		}
		c.after(float64(i)/float64(o.Nodes), func() { c.every(1, tick) })
	}
	return cluster
}

// countOutcome adds a call to the next report. Its status is 0 after a timeout.
func countOutcome(o *refill.Outcome, status int, latency float64) {
	o.Requests++
	o.LatencySum += latency
	if status != http.StatusOK {
		o.Errors++
	}
	if status == http.StatusTooManyRequests {
		o.RateLimited++
	}
}

func decimal(x float64) ratelimit.Decimal { return refillsim.Decimal(x) }
