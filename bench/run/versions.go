package main

import (
	"context"
	"fmt"
)

// versions compares the cost of each kind of call with that of another binary, such as the commit before a change. It
// resolves differences of a few percent.
func versions(ctx context.Context, b *bench) (section, error) {
	s := section{Setup: fmt.Sprintf("%s beside %s: a node of each for each kind of call; loads of %s, each of the new one between two of the old, %d times. "+
		"Ratios are the median with the interval it is in with a probability of 95 %%.", b.clawd, b.before, betweenLoad, 2*b.options.rounds)}
	s.head("call", "CPU µs/request before", "now", "now ÷ before")
	for _, kind := range callsByKind() {
		before, now := *kind, *kind
		before.name, now.name = "before", "now"
		if err := b.ownNodeOf(ctx, b.before, &before); err != nil {
			return section{}, err
		}
		if err := b.ownNode(ctx, &now); err != nil {
			return section{}, err
		}
		c, err := b.between(ctx, []*target{&before, &now}, 2*b.options.rounds)
		if err != nil {
			return section{}, err
		}
		cpu := func(name string) string {
			return fmt.Sprintf("%.2f", median(each(c.samples[name], sample.cpuPerRequest)))
		}
		s.row(kind.label, cpu("before"), cpu("now"), within(2, c.ratios["now"]))
		b.say("%s: %s", kind.label, within(2, c.ratios["now"]))
		if err := b.stopAll(); err != nil {
			return section{}, err
		}
	}
	return s, nil
}

// ownNodeOf is ownNode of another binary.
func (b *bench) ownNodeOf(ctx context.Context, binary string, t *target) error {
	defer b.useBinary(binary)()
	return b.ownNode(ctx, t)
}

// useBinary makes new nodes run another binary, until the returned function is called.
func (b *bench) useBinary(binary string) (restore func()) {
	ours := b.clawd
	b.clawd = binary
	return func() { b.clawd = ours }
}
