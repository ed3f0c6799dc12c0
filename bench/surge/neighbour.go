package main

import (
	"context"
	"os"
	"os/exec"
	"time"

	"github.com/openclaw/clawd/test/process"
)

// spinPeriod is the time in which the neighbour computes once and sleeps once.
const spinPeriod = 100 * time.Millisecond

// besideNeighbour runs a measurement beside a process that takes half a core.
func besideNeighbour(ctx context.Context, measure func() error) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	neighbour := exec.CommandContext(ctx, self, "-spin")
	neighbour.SysProcAttr = process.EndsWithParent()
	if err := neighbour.Start(); err != nil {
		return err
	}
	err = measure()
	cancel()
	_ = neighbour.Wait() // it was killed
	return err
}

// spin is that process.
func spin(ctx context.Context) {
	for ctx.Err() == nil {
		for began := time.Now(); time.Since(began) < spinPeriod/2; {
			continue
		}
		time.Sleep(spinPeriod / 2)
	}
}
