package node

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/internal/platform/report"
)

// cleanups undo what Open did, last in first out. Every one runs, whatever the
// others returned.
type cleanups struct {
	steps []cleanup
}

type cleanup struct {
	name string
	run  func(ctx context.Context) error
}

func (c *cleanups) add(name string, run func(ctx context.Context) error) {
	c.steps = append(c.steps, cleanup{name: name, run: run})
}

// run empties the list. ctx bounds the patience of steps that wait; a step
// that frees something runs even after ctx has ended.
func (c *cleanups) run(ctx context.Context) error {
	var errs []error
	for i := len(c.steps) - 1; i >= 0; i-- {
		if err := c.steps[i].run(ctx); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", c.steps[i].name, err))
		}
	}
	c.steps = nil
	return report.JoinCauses(errs...)
}
