package api

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics counts requests by route template, never by path.
type metrics struct {
	requests *prometheus.CounterVec
	fast     *prometheus.CounterVec
	duration *prometheus.HistogramVec
	inFlight *prometheus.GaugeVec
	panics   prometheus.Counter
	watchers prometheus.Gauge
}

// newMetrics registers the series, or finds those another handler of the same node has registered.
func newMetrics(reg prometheus.Registerer) (*metrics, error) {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "clawd_http_requests_total", Help: "Requests by route template, method and status code.",
		}, []string{"route", "method", "code"}),
		fast: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "clawd_http_fast_path_requests_total", Help: "Requests that the fast path has answered; any other request costs several times as much.",
		}, []string{"route", "method"}),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "clawd_http_request_duration_seconds",
			Help:    "Time from the request headers to the end of the response, without change streams and delayed rejections.",
			Buckets: []float64{.00005, .0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10},
		}, []string{"route", "method"}),
		inFlight: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "clawd_http_requests_in_flight", Help: "Requests in progress, including change streams.",
		}, []string{"route", "method"}),
		panics: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "clawd_http_panics_total", Help: "Handlers that panicked; each is a bug.",
		}),
		watchers: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "clawd_http_watchers", Help: "Open change streams.",
		}),
	}
	err := errors.Join(register(reg, &m.requests), register(reg, &m.duration), register(reg, &m.inFlight),
		register(reg, &m.fast), register(reg, &m.panics), register(reg, &m.watchers))
	if err != nil {
		return nil, fmt.Errorf("api: register metrics: %w", err)
	}
	return m, nil
}

// register registers *c, or replaces it by the equal collector that is registered already.
func register[C prometheus.Collector](reg prometheus.Registerer, c *C) error {
	err := reg.Register(*c)
	var there prometheus.AlreadyRegisteredError
	if errors.As(err, &there) {
		if old, ok := there.ExistingCollector.(C); ok {
			*c = old
			return nil
		}
	}
	return err
}

// series are the metrics of one route, looked up once.
type series struct {
	requests *prometheus.CounterVec
	usual    []statusCount
	fast     prometheus.Counter // only on the fast path
	duration prometheus.Observer
	inFlight prometheus.Gauge
}

// statusCount counts the answers of a status that a route often gives.
type statusCount struct {
	status int
	count  prometheus.Counter
}

func (m *metrics) series(method, template string) series {
	labels := prometheus.Labels{"route": template, "method": method}
	s := series{
		requests: m.requests.MustCurryWith(labels),
		duration: m.duration.With(labels),
		inFlight: m.inFlight.With(labels),
	}
	for _, status := range usualStatuses(template) {
		s.usual = append(s.usual, statusCount{status, s.requests.WithLabelValues(strconv.Itoa(status))})
	}
	return s
}

func (m *metrics) fastSeries(method, template string) series {
	s := m.series(method, template)
	s.fast = m.fast.WithLabelValues(template, method)
	return s
}

func usualStatuses(template string) []int {
	switch template {
	case unmatched:
		return nil
	case consumeTemplate:
		return []int{http.StatusOK, http.StatusTooManyRequests}
	case openTemplate:
		return []int{http.StatusCreated, http.StatusTooManyRequests}
	}
	return []int{http.StatusOK}
}

func (s *series) observe(status int, took time.Duration, stream bool) {
	s.count(status)
	if !stream {
		s.duration.Observe(took.Seconds())
	}
}

func (s *series) count(status int) {
	for i := range s.usual {
		if s.usual[i].status == status {
			s.usual[i].count.Inc()
			return
		}
	}
	s.requests.WithLabelValues(strconv.Itoa(status)).Inc()
}
