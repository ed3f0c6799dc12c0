package cost

import (
	"errors"
	"fmt"
	"math"
)

const (
	// RequestBytes is the size of a consume request and its response over HTTP on a persistent
	// connection: 150 and 325 bytes (curl -w '%{size_request} …').
	RequestBytes = 475.0
	// FlushSeconds is the interval at which nodes send changed rows. An active agent is one row
	// per flush and node, however many calls it makes.
	FlushSeconds = 0.1
)

// Load is the load of a cluster. Zero fields have defaults; those of the lower group come from
// measurements.
type Load struct {
	RPS        float64 // decisions per second, averaged over the day
	Surge      float64 // decisions per second at peak load
	SurgeHours float64 // hours of peak load per day
	ModelCalls float64 // calls through sidecars per second, averaged over two days
	Zones      int
	Agents     float64 // active agents, each with a bill if there are calls
	DiskGB     float64 // disk size per node
	Headroom   float64 // fraction of CPU capacity to keep free at peak load, 0..1

	MeteredCalls float64 // reservations with a billed settlement per second, averaged over two days
	OwnKeys      bool    // the program states their idempotency keys

	CPUMicros    float64
	RequestBytes float64
	RowBytes     float64
}

// WithDefaults sets the zero fields.
func (l Load) WithDefaults() Load {
	orDefault(&l.Surge, l.RPS)
	orDefault(&l.SurgeHours, 1)
	orDefault(&l.Agents, 10_000)
	orDefault(&l.DiskGB, 20)
	orDefault(&l.Headroom, 0.4)
	if l.Zones == 0 {
		l.Zones = 3
	}
	m := Measure()
	orDefault(&l.CPUMicros, m.CPU(l.Zones, l.Agents))
	orDefault(&l.RequestBytes, RequestBytes)
	orDefault(&l.RowBytes, m.RowBytes)
	return l
}

func orDefault(field *float64, value float64) {
	if *field == 0 {
		*field = value
	}
}

// Validate returns all errors in l.
func (l Load) Validate() error {
	var errs []error
	within := func(name string, v, low, high float64) {
		if math.IsNaN(v) || v < low || v > high {
			errs = append(errs, fmt.Errorf("%s is %v, want %v to %v", name, v, low, high))
		}
	}
	if l.RPS != 0 || l.MeteredCalls < 0.001 {
		within("rps", l.RPS, 0.001, 1e8)
	}
	within("metered-calls", l.MeteredCalls, 0, 1e8)
	within("surge", l.Surge, l.RPS, 1e8)
	within("surge-hours", l.SurgeHours, 0, 24)
	within("model-calls", l.ModelCalls, 0, 1e8)
	within("zones", float64(l.Zones), 1, 6)
	within("agents", l.Agents, 1, 1e12)
	within("disk-gb", l.DiskGB, 1, 16_384)
	within("headroom", l.Headroom, 0, 0.95)
	within("cpu-us", l.CPUMicros, 0.001, 10_000)
	within("request-bytes", l.RequestBytes, 1, 1e9)
	within("row-bytes", l.RowBytes, 1, 1e6)
	return errors.Join(errs...)
}

// Mean is the average number of decisions per second over the whole day, including peak load.
// RPS applies outside of the peak.
func (l Load) Mean() float64 {
	return (l.RPS*(24-l.SurgeHours) + l.Surge*l.SurgeHours) / 24
}

// rows returns how many rows n nodes change per second, if each agent calls all of them.
func (l Load) rows(n, rps float64) float64 { return math.Min(n*l.Agents/FlushSeconds, rps) }

// processors returns how many vCPUs n nodes need together. CPUMicros applies to the smallest cluster. Each further node merges
// every row, and exchanges a message with each other node after every flush.
func (l Load) processors(n, rps float64) float64 {
	smallest := 3.0
	if l.Zones == 1 {
		smallest = 1
	}
	further := math.Max(n-smallest, 0)
	m := Measure()
	rows := l.rows(n, rps)
	messages := further * (n + smallest - 1) * math.Min(1/FlushSeconds, rows/n)
	return (rps*l.CPUMicros+further*rows*m.MergeMicros+messages*m.MessageMicros)/1e6 + n*callProcessors(l.allCalls())
}

// capacity returns the decisions per second at which n nodes use a fraction of their vCPUs.
func (l Load) capacity(n, fraction float64) float64 {
	high := n * VCPUs * fraction / l.CPUMicros * 1e6
	if l.processors(n, high) <= high*l.CPUMicros/1e6 {
		return high // the smallest cluster
	}
	return highest(high, func(rps float64) bool { return l.processors(n, rps) <= n*VCPUs*fraction })
}

// highest returns the largest value up to high that fits, or 0. All smaller values must fit, too.
func highest(high float64, fits func(float64) bool) (low float64) {
	for range 60 {
		if middle := (low + high) / 2; fits(middle) {
			low = middle
		} else {
			high = middle
		}
	}
	return low
}
