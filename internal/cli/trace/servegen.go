package trace

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/cli/tabular"
)

const (
	serveGenWindow = 600 // seconds of a row
	maxSeconds     = 10_000_000
	maxRate        = 10_000_000
)

// readServeGen draws the arrivals of each window.
func (s *Source) readServeGen(t *tabular.Reader) (*Recording, error) {
	var at [4]int
	for i, name := range []string{"window_start_s", "client", "rate_rps", "cv"} {
		if at[i] = t.Find(tabular.Key(name)); at[i] < 0 {
			return nil, fmt.Errorf("the header lacks the column %q", name)
		}
	}
	g := &counter{of: make(map[string]map[int]int64)}
	next := make(map[string]float64) // start of the next window without arrivals
	chance := rand.New(rand.NewPCG(s.Seed, 4))
	rows := 0
	for ; ; rows++ {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		var v [4]float64
		for i, column := range at {
			if i == 1 {
				continue
			}
			if v[i], err = strconv.ParseFloat(tabular.Clean(row.Fields[column]), 64); err != nil {
				return nil, fmt.Errorf("line %d: %s is %q, want a number", row.Line, t.Columns[column], row.Fields[column])
			}
		}
		if err := s.window(g, chance, next, strings.Clone(row.Fields[at[1]]), v[0], v[2], v[3]); err != nil {
			return nil, fmt.Errorf("line %d: %w", row.Line, err)
		}
	}
	rec := g.recording()
	if len(rec.Requests) == 0 {
		return nil, errors.New("the file has no requests")
	}
	rec.Input = Input{Format: ServeGen, Rows: rows, Columns: []Column{
		{"time", "window_start_s, with random arrivals"}, {"agent", "client"}, {"tokens", "none: each request counts as 1"},
	}}
	return rec, nil
}

func (s *Source) window(g *counter, chance *rand.Rand, next map[string]float64, client string, start, rate, cv float64) error {
	if !(start >= 0 && start < maxSeconds) {
		return fmt.Errorf("the window starts at %v s, the limit is %d s", start, maxSeconds)
	}
	if !(rate >= 0 && rate <= maxRate) || !(cv >= 0 && cv <= 100) {
		return fmt.Errorf("invalid rate %v or coefficient of variation %v", rate, cv)
	}
	if s.Seconds > 0 && start >= float64(s.Seconds) {
		return nil
	}
	rate *= s.Scale
	at := max(next[client], start)
	for rate > 0 {
		at += gamma(chance, cv) / rate
		if at >= start+serveGenWindow {
			break
		}
		if err := g.add(client, at); err != nil {
			return err
		}
	}
	next[client] = start + serveGenWindow
	return nil
}

// counter counts requests by agent and second.
type counter struct {
	of    map[string]map[int]int64
	total int64
}

func (g *counter) add(agent string, at float64) error {
	if g.total++; g.total > 1<<32 {
		return errors.New("too many requests: reduce the number of seconds or the scale")
	}
	if g.of[agent] == nil {
		g.of[agent] = make(map[int]int64)
	}
	g.of[agent][int(at)]++
	return nil
}

// recording orders the requests by second and agent.
func (g *counter) recording() *Recording {
	rec := &Recording{Relative: true, Totals: true, Agents: slices.Sorted(maps.Keys(g.of))}
	for i, agent := range rec.Agents {
		for second, n := range g.of[agent] {
			rec.Requests = append(rec.Requests, Request{At: int64(second) * int64(time.Second), Agent: int32(i), Count: int32(n), Tokens: 1})
		}
	}
	slices.SortFunc(rec.Requests, func(a, b Request) int {
		if a.At != b.At {
			return int(a.At/int64(time.Second) - b.At/int64(time.Second))
		}
		return int(a.Agent - b.Agent)
	})
	return rec
}

// gamma returns a random gap with mean 1 and this coefficient of variation, by the method of
// Marsaglia and Tsang (with its boost for shapes below 1).
func gamma(r *rand.Rand, cv float64) float64 {
	if cv < 0.01 {
		return 1
	}
	shape, boost := 1/(cv*cv), 1.0
	k := shape
	if k < 1 {
		boost = math.Pow(r.Float64(), 1/k)
		k++
	}
	d := k - 1.0/3
	c := 1 / math.Sqrt(9*d)
	for {
		x := r.NormFloat64()
		v := 1 + c*x
		if v <= 0 {
			continue
		}
		v *= v * v
		if math.Log(1-r.Float64()) < x*x/2+d-d*v+d*math.Log(v) {
			return d * v * boost / shape
		}
	}
}
