package main

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/openclaw/clawd/test/cluster"
)

// outcome is one run.
type outcome struct {
	Kind     string   `json:"kind"`
	Capacity float64  `json:"capacity"` // unscaled
	Average  float64  `json:"average_ms"`
	P99      float64  `json:"p99_ms"`
	Offered  int64    `json:"offered"`
	Denied   int64    `json:"denied"`
	Early    int64    `json:"denied_early"` // in seconds with spare capacity
	Failed   int64    `json:"failed"`
	Overload float64  `json:"overload"`
	CPU      float64  `json:"cpu"`    // share of one processor, of the clawd process
	Others   float64  `json:"others"` // share of the machine that other processes used
	Wrk      seen     `json:"wrk"`
	Seconds  []second `json:"-"`
}

// lead is the time between the start of wrk and its first request, in which it opens its connections.
const lead = 2 * time.Second

// drive has wrk send the load through the gateway, and samples it every second.
func drive(ctx context.Context, o *outcome, n *cluster.Node, g *gateway, gen generator, down *downstream) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began, err := clocks(n)
	if err != nil {
		return err
	}
	type answer struct {
		seen
		err error
	}
	done := make(chan answer, 1)
	go func() {
		s, err := gen.run(ctx, g.url, g.began)
		done <- answer{s, err}
	}()
	for sec := range g.seconds {
		select {
		case a := <-done: // before its time
			return fmt.Errorf("wrk ended early: %w", a.err)
		case <-time.After(time.Until(g.began.Add(time.Duration(sec+1) * time.Second))):
		}
		if o.Kind == adaptive {
			g.report(ctx, sec)
		}
	}
	a := <-done
	if a.err != nil {
		return a.err
	}
	ended, err := clocks(n)
	if err != nil {
		return err
	}
	o.Wrk = a.seen
	g.note(func() { o.take(g) })
	o.Overload = down.overloaded()
	wall := ended.at.Sub(began.at)
	o.CPU = (ended.clawd - began.clawd).Seconds() / wall.Seconds()
	o.Others = max(0, ((ended.machine-began.machine)-(ended.clawd-began.clawd)-(ended.own-began.own)).Seconds()/wall.Seconds()/float64(runtime.NumCPU()))
	if o.Offered == 0 {
		return fmt.Errorf("no request arrived: wrk says %+v", a.seen)
	}
	return nil
}

// take returns the counts of the gateway.
func (o *outcome) take(g *gateway) {
	o.Offered, o.Denied, o.Failed = g.offered, g.denied, g.failed
	o.Seconds = slices.Clone(g.seconds)
	if len(g.latency) == 0 {
		return
	}
	slices.Sort(g.latency)
	sum := time.Duration(0)
	for _, d := range g.latency {
		sum += d
	}
	o.Average = (sum / time.Duration(len(g.latency))).Seconds() * 1000
	o.P99 = g.latency[len(g.latency)*99/100].Seconds() * 1000
}

// spareShare is the share of the capacity up to which a second has spare capacity.
const spareShare = 0.9

// deniedBelow counts the denied and failed requests, but only in those seconds whose load did not exceed offered.
func deniedBelow(seconds []second, offered float64) (denied int64) {
	for _, s := range seconds {
		if s.Offered <= offered {
			denied += int64(s.Offered - s.Admitted)
		}
	}
	return denied
}

// times are processor times at an instant: of clawd, of this process and the wrks
// that have ended, and of the machine.
type times struct {
	at                  time.Time
	clawd, own, machine time.Duration
}

func clocks(n *cluster.Node) (t times, err error) {
	t.at = time.Now()
	if t.clawd, err = cpuTime(n); err != nil {
		return t, err
	}
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var u syscall.Rusage
		if err := syscall.Getrusage(who, &u); err != nil {
			return t, err
		}
		t.own += time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return t, err
	}
	t.machine, err = busy(string(stat))
	return t, err
}

const hundredth = 10 * time.Millisecond // what /proc counts in

// busy returns the time that all processors have worked since boot, from the first line of /proc/stat: user, nice,
// system, idle, iowait, irq, softirq.
func busy(stat string) (sum time.Duration, err error) {
	line, _, _ := strings.Cut(stat, "\n")
	fields := strings.Fields(line)
	if len(fields) < 8 || fields[0] != "cpu" {
		return 0, fmt.Errorf("/proc/stat begins with %q", line)
	}
	for i, f := range fields[1:8] {
		ticks, err := strconv.ParseInt(f, 10, 64)
		if err != nil {
			return 0, err
		}
		if i != 3 && i != 4 {
			sum += time.Duration(ticks) * hundredth
		}
	}
	return sum, nil
}

// cpuTime returns the CPU time of the clawd process.
func cpuTime(n *cluster.Node) (time.Duration, error) {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(n.Process().PID()) + "/stat")
	if err != nil {
		return 0, err
	}
	text := string(stat)
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	const utime, stime = 11, 12 // after the name in brackets; see proc(5)
	user, err := strconv.ParseInt(fields[utime], 10, 64)
	if err != nil {
		return 0, err
	}
	system, err := strconv.ParseInt(fields[stime], 10, 64)
	return time.Duration(user+system) * hundredth, err
}
