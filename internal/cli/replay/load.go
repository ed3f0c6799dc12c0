package replay

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/cli/trace"
)

// ErrLoad reports a load that cannot be replayed.
var ErrLoad = errors.New("replay: unusable load")

// Load contains the requests of agents, by second.
type Load struct {
	Name    string
	Agents  []Agent
	Seconds [][]Demand // by second from 0
}

// Agent is the source of requests.
type Agent struct {
	Name string
	// Weight is the agent's contractual share of the pool, relative to the others.
	Weight float64
	// MaxRate is the maximum number of admitted requests per second; 0 = unlimited.
	MaxRate float64
}

// Demand is the requests of one agent in one second.
type Demand struct {
	Agent    int32
	Requests int32
}

const (
	maxSeconds   = 10_000_000
	maxPerSecond = 10_000_000
)

// FromRecording counts the requests of a recording by second. All agents have the same weight. A
// recording without agents has one.
func FromRecording(r *trace.Recording) (*Load, error) {
	if len(r.Requests) == 0 {
		return nil, fmt.Errorf("%w: %s has no requests", ErrLoad, r.Name)
	}
	l := &Load{Name: r.Name}
	first := r.Requests[0].At / second
	length := r.Requests[len(r.Requests)-1].At/second - first + 1
	if length > maxSeconds {
		return nil, fmt.Errorf("%w: %s spans more than %d seconds, from %s to %s", ErrLoad, r.Name, maxSeconds,
			r.Start().Format(time.RFC3339), r.End().Format(time.RFC3339))
	}
	l.Seconds = make([][]Demand, length)
	index := make([]int32, len(r.Agents)) // of the agent in l, plus one
	for rest := r.Requests; len(rest) > 0; {
		at := rest[0].At / second
		n := 1
		for n < len(rest) && rest[n].At/second == at {
			n++
		}
		demands, err := demandsOf(r, rest[:n])
		if err != nil {
			return nil, err
		}
		kept := demands[:0]
		for _, d := range demands {
			if index[d.Agent] == 0 {
				l.Agents = append(l.Agents, Agent{Name: r.Agents[d.Agent], Weight: 1})
				index[d.Agent] = int32(len(l.Agents))
			}
			if d.Requests > 0 {
				kept = append(kept, Demand{Agent: index[d.Agent] - 1, Requests: d.Requests})
			}
		}
		if len(kept) > 0 {
			l.Seconds[at-first] = kept
		}
		rest = rest[n:]
	}
	return l, nil
}

// demandsOf returns the demands of one second: totals in their order, single requests by name of
// their agent.
func demandsOf(r *trace.Recording, requests []trace.Request) ([]Demand, error) {
	demands := make([]Demand, 0, min(len(requests), 4))
	if r.Totals {
		for _, q := range requests {
			if q.Count > maxPerSecond {
				return nil, fmt.Errorf("%w: %s has %d requests in one second, the maximum is %d", ErrLoad, r.Name, q.Count, maxPerSecond)
			}
			demands = append(demands, Demand{q.Agent, q.Count})
		}
		return demands, nil
	}
	agents := make([]int32, len(requests))
	for i, q := range requests {
		agents[i] = q.Agent
	}
	slices.SortFunc(agents, func(a, b int32) int {
		if a == b {
			return 0
		}
		return strings.Compare(r.Agents[a], r.Agents[b])
	})
	for _, a := range agents {
		if n := len(demands); n > 0 && demands[n-1].Agent == a {
			demands[n-1].Requests++
		} else {
			demands = append(demands, Demand{a, 1})
		}
	}
	return demands, nil
}

// Shorten keeps the first seconds; 0 = all.
func (l *Load) Shorten(seconds int) {
	if seconds > 0 && seconds < len(l.Seconds) {
		l.Seconds = l.Seconds[:seconds]
	}
}

// Total is the number of requests.
func (l *Load) Total() (n int64) {
	for _, s := range l.Seconds {
		n += count(s)
	}
	return n
}

// Quantile returns the q-quantile of the requests per second.
func (l *Load) Quantile(q float64) float64 {
	all := make([]int64, len(l.Seconds))
	for i, s := range l.Seconds {
		all[i] = count(s)
	}
	slices.Sort(all)
	return float64(all[min(int(q*float64(len(all))), len(all)-1)])
}

// Mean is the average number of requests per second.
func (l *Load) Mean() float64 { return float64(l.Total()) / float64(len(l.Seconds)) }

func count(s []Demand) (n int64) {
	for _, d := range s {
		n += int64(d.Requests)
	}
	return n
}
