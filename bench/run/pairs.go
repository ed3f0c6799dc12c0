package main

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/bench/load"
	"github.com/openclaw/clawd/test/process"
)

// window is the duration of one measurement of a steady load: long enough to include work that runs once a second, and
// short enough that the machine does not change between two of them.
const window = 2 * time.Second

// stretch has the results of a server in a window.
type stretch struct {
	requests uint64
	cpu      time.Duration
	took     time.Duration
}

func (s stretch) perSecond() float64 { return float64(s.requests) / s.took.Seconds() }
func (s stretch) cpuPerRequest() float64 {
	return float64(s.cpu.Nanoseconds()) / 1e3 / float64(s.requests)
}

// pair is two consecutive windows, one of them with additional activity.
type pair struct{ without, with stretch }

// pairs keeps the first node under a closed-loop load and measures n pairs of windows. Each pair begins in the state in
// which the previous one ended, with or without the activity, so that a machine that slows down favours neither.
func (b *bench) pairs(ctx context.Context, nodes []*node, n int, beside func(context.Context) (func() error, error)) ([]pair, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer b.bar.Clear()
	l := b.steady(ctx, nodes)
	if _, err := l.window(); err != nil { // in which caches fill and agents become known
		return nil, errors.Join(err, l.end(cancel))
	}
	list := make([]pair, n)
	for i := range 2 * n {
		b.bar.Show(float64(i) / float64(2*n))
		p := &list[i/2]
		var err error
		if i%4 == 1 || i%4 == 2 {
			p.with, err = l.accompanied(beside)
		} else {
			p.without, err = l.window()
		}
		if err != nil {
			return nil, errors.Join(err, l.end(cancel))
		}
	}
	return list, l.end(cancel)
}

// steadyLoad is a load that runs until it is stopped.
type steadyLoad struct {
	ctx      context.Context
	procs    []*process.Process
	answered atomic.Uint64
	done     chan struct{}
	result   *load.Result
	err      error
}

func (b *bench) steady(ctx context.Context, nodes []*node) *steadyLoad {
	l := &steadyLoad{ctx: ctx, done: make(chan struct{})}
	for _, n := range nodes {
		l.procs = append(l.procs, n.proc)
	}
	go func() {
		defer close(l.done)
		l.result, l.err = load.Run(ctx, load.Options{
			Addr: strings.TrimPrefix(nodes[0].url, "http://"), Rate: math.MaxUint32, Duration: time.Hour, // more than any server answers: connections are never idle
			Connections: b.connections, Request: load.Agents(fullAgents, b.agents), Progress: l.answered.Store,
		})
	}()
	return l
}

// end stops the load and checks that all requests were answered.
func (l *steadyLoad) end(cancel context.CancelFunc) error {
	cancel()
	<-l.done
	if l.err == nil && l.result.Refused > 0 {
		return errors.New("calls were refused that had tokens left")
	}
	return l.err
}

// window measures the load for a while.
func (l *steadyLoad) window() (s stretch, err error) {
	cpu, err := cpuOf(l.procs)
	if err != nil {
		return s, err
	}
	began, before := time.Now(), l.answered.Load()
	if err := pause(l.ctx, window); err != nil {
		return s, err
	}
	s.requests, s.took = l.answered.Load()-before, time.Since(began)
	after, err := cpuOf(l.procs)
	s.cpu = after - cpu
	if err == nil && s.requests == 0 {
		err = errors.New("not one request was answered")
	}
	return s, err
}

// accompanied measures the load with additional activity.
func (l *steadyLoad) accompanied(beside func(context.Context) (func() error, error)) (stretch, error) {
	end, err := beside(l.ctx)
	if err != nil {
		return stretch{}, err
	}
	s, err := l.window()
	return s, errors.Join(err, end())
}

// medianInterval returns the 95 % confidence interval of the median. Its ends are two of the values, chosen by the
// binomial distribution.
func medianInterval(values []float64) (low, high float64) {
	sorted := slices.Sorted(slices.Values(values))
	n := float64(len(sorted))
	k := max(int((n-1.96*math.Sqrt(n))/2), 0)
	return sorted[k], sorted[len(sorted)-1-k]
}
