package api_test

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
)

// StopAgent returns its argument as stored at noon.
func (d *double) StopAgent(_ context.Context, _ string, s wire.Stop) (wire.Stop, error) {
	leave, err := d.enter(true)
	defer leave()
	s.StoppedAt = noon
	s.Team = false // the double has no teams
	return s, err
}

// ResumeAgent knows no agent whose name begins with "unknown".
func (d *double) ResumeAgent(_ context.Context, _, agent string) error {
	leave, err := d.enter(true)
	defer leave()
	if err == nil && agent == "unknown" {
		err = fmt.Errorf("a stop of agent %q: %w", agent, api.ErrNotFound)
	}
	return err
}

func (d *double) StillDenied(_, _ string) wire.Effect { return wire.Effect{} }

// ListStops always has two.
func (d *double) ListStops(_ context.Context, p api.Page) (list []wire.Stop, more bool, err error) {
	leave, err := d.enter(false)
	defer leave()
	names, more := pageOf([]string{"a", "b"}, p)
	for _, n := range names {
		list = append(list, wire.Stop{Agent: n, Reason: "loops", StoppedAt: noon})
	}
	return list, more, err
}
