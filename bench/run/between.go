package main

import (
	"context"
	"fmt"
	"time"
)

// betweenLoad is the duration of a load that is compared with the loads before and after it. It is short, so that the
// machine does not change in between.
const betweenLoad = time.Second

// comparison is the result of between.
type comparison struct {
	times   int
	samples map[string][]sample
	ratios  map[string][]float64 // CPU per request ÷ that of the first target
}

// between compares the CPU per request of each target with that of the first: each load of another target runs between
// two loads of the first. The speed of a shared machine changes within seconds, and a ratio to both adjacent loads
// almost cancels that. Each target runs all its rounds in a row, so that none has been idle for longer than the first.
func (b *bench) between(ctx context.Context, targets []*target, times int) (c comparison, err error) {
	c = comparison{times: times, samples: map[string][]sample{}, ratios: map[string][]float64{}}
	defer b.bar.Clear()
	load := func(t *target, warming bool) (sample, error) {
		t.load.duration = betweenLoad
		s, err := b.load(ctx, t, warming)
		if err != nil {
			return s, fmt.Errorf("%s: %w", t.name, err)
		}
		return s, nil
	}
	base := targets[0]
	for k, t := range targets[1:] {
		for _, t := range []*target{t, base} { // caches fill and agents become known
			if _, err := load(t, true); err != nil {
				return c, err
			}
		}
		before, err := load(base, false)
		if err != nil {
			return c, err
		}
		for i := range times {
			b.bar.Show((float64(k) + float64(i)/float64(times)) / float64(len(targets)-1))
			s, err := load(t, false)
			if err != nil {
				return c, err
			}
			after, err := load(base, false)
			if err != nil {
				return c, err
			}
			c.samples[t.name] = append(c.samples[t.name], s)
			c.samples[base.name] = append(c.samples[base.name], after)
			c.ratios[t.name] = append(c.ratios[t.name], 2*s.cpuPerRequest()/(before.cpuPerRequest()+after.cpuPerRequest()))
			before = after
		}
	}
	return c, nil
}
