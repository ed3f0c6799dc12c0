package sidecar

import "github.com/prometheus/client_golang/prometheus"

// upstreamMetrics are the series of one upstream.
type upstreamMetrics struct {
	open                              prometheus.Gauge
	tokens, estimated, uncapped       prometheus.Counter
	ok, failed, unanswered, abandoned prometheus.Counter
	recent                            *outcomes
}

func registerMetrics(r prometheus.Registerer, upstreams map[string]*upstream) {
	open := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "clawd_sidecar_open_calls", Help: "Calls and streams that the sidecar is forwarding, by upstream.",
	}, []string{"upstream"})
	tokens := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "clawd_sidecar_tokens_total", Help: "Tokens that calls through the sidecar have used, by upstream.",
	}, []string{"upstream"})
	calls := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "clawd_sidecar_upstream_calls_total", Help: "Calls that the sidecar has forwarded, by upstream and result.",
	}, []string{"upstream", "result"})
	estimated := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "clawd_sidecar_estimated_calls_total", Help: "Calls of models whose answer stated no usage, by upstream.",
	}, []string{"upstream"})
	uncapped := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "clawd_sidecar_uncapped_calls_total", Help: "Calls that may have started paid work which no limit caps, by upstream.",
	}, []string{"upstream"})
	r.MustRegister(open, tokens, calls, estimated, uncapped)
	for name, u := range upstreams {
		u.metrics = upstreamMetrics{
			open: open.WithLabelValues(name), tokens: tokens.WithLabelValues(name), estimated: estimated.WithLabelValues(name),
			ok: calls.WithLabelValues(name, "ok"), failed: calls.WithLabelValues(name, "error"), uncapped: uncapped.WithLabelValues(name),
			unanswered: calls.WithLabelValues(name, "unanswered"), abandoned: calls.WithLabelValues(name, "abandoned"),
			recent: new(outcomes),
		}
	}
}

// LostSettlements registers the counter that a Limiter increments for each call whose usage it cannot record.
func LostSettlements(r prometheus.Registerer) prometheus.Counter {
	lost := prometheus.NewCounter(prometheus.CounterOpts{
		Name: "clawd_sidecar_settlements_lost_total", Help: "Calls through the sidecar whose usage could not be recorded.",
	})
	r.MustRegister(lost)
	return lost
}
