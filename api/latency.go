package api

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// Latency returns the recent latency of consume calls and reservations, from the histograms of all handlers with the same registerer. It is
// not safe for concurrent use.
type Latency struct {
	of     []prometheus.Metric
	bounds []float64 // in seconds, of all buckets except the last
	seen   []uint64  // cumulative, at the previous call
}

// NewLatency reads the histograms of the handlers with this registerer.
func NewLatency(reg prometheus.Registerer) (*Latency, error) {
	m, err := newMetrics(reg)
	if err != nil {
		return nil, err
	}
	l := &Latency{}
	for _, template := range []string{consumeTemplate, batchTemplate, openTemplate} {
		h, ok := m.duration.With(prometheus.Labels{"route": template, "method": http.MethodPost}).(prometheus.Metric)
		if ok {
			l.of = append(l.of, h)
		}
	}
	l.seen = l.read()
	return l, nil
}

// read returns the sums of the histograms: the cumulative counts by bucket, and the count of all calls as the last one.
func (l *Latency) read() []uint64 {
	var counts []uint64
	for _, h := range l.of {
		var out dto.Metric
		if h.Write(&out) != nil {
			continue
		}
		buckets := out.GetHistogram().GetBucket()
		if counts == nil {
			counts, l.bounds = make([]uint64, len(buckets)+1), make([]float64, len(buckets))
		}
		for i, b := range buckets {
			l.bounds[i] = b.GetUpperBound()
			counts[i] += b.GetCumulativeCount()
		}
		counts[len(buckets)] += out.GetHistogram().GetSampleCount()
	}
	return counts
}

// Since returns quantiles, in seconds, of the calls since the previous call of Since. ok is false if there were none.
func (l *Latency) Since(quantiles ...float64) (at []float64, ok bool) {
	now := l.read()
	news := make([]uint64, len(now))
	for i := range now {
		news[i] = now[i] - l.seen[i]
	}
	l.seen = now
	if len(news) == 0 || news[len(news)-1] == 0 {
		return nil, false
	}
	for _, q := range quantiles {
		at = append(at, quantile(q, l.bounds, news))
	}
	return at, true
}

// quantile interpolates linearly within the bucket of the quantile. Values above the last bound are reported as that bound.
func quantile(q float64, bounds []float64, cumulative []uint64) float64 {
	rank := q * float64(cumulative[len(cumulative)-1])
	below, floor := 0.0, 0.0
	for i, bound := range bounds {
		count := float64(cumulative[i])
		if count >= rank && count > below {
			return floor + (bound-floor)*(rank-below)/(count-below)
		}
		below, floor = count, bound
	}
	return floor
}
