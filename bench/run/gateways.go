package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/openclaw/clawd/test/process"
)

// checkEndpoint compares the check endpoint with the service that a gateway would call instead.
func checkEndpoint(ctx context.Context, b *bench) (section, error) {
	redis, err := b.startBaseline(ctx, "redis", "net/http + Redis with Lua")
	if err != nil {
		return section{}, err
	}
	n, addr, err := b.startWithGateway(ctx, "--check-addr")
	if err != nil {
		return section{}, err
	}
	if err := n.prepare(ctx); err != nil {
		return section{}, err
	}
	clawd := b.target("clawd", "clawd, check endpoint", n)
	clawd.url, clawd.load.script = "http://"+addr, "check"
	s, _, err := b.compareGateways(ctx, fmt.Sprintf("wrk takes the place of the gateway, with %d connections", b.connections), redis, clawd)
	return s, err
}

func (b *bench) compareGateways(ctx context.Context, setup string, targets ...*target) (section, rounds, error) {
	r, err := b.rounds(ctx, targets, b.options.rounds)
	if err != nil {
		return section{}, r, err
	}
	s := section{Setup: fmt.Sprintf("%s. Each load lasts %s, and has calls for %d agents. %s.", setup, b.duration, b.agents, r)}
	s.head("server", "decisions/s", "CPU µs/decision", "p50", "p99")
	for _, t := range targets {
		s.row(t.label, fmt.Sprintf("%.0f", r.median(t.name, sample.perSecond)), fmt.Sprintf("%.2f", r.median(t.name, sample.cpuPerRequest)),
			micros(r.median(t.name, sample.p50)), micros(r.median(t.name, sample.p99)))
	}
	return s, r, nil
}

// startWithGateway starts a node with the listener of a flag, and returns its address.
func (b *bench) startWithGateway(ctx context.Context, flag string, more ...string) (n *node, addr string, err error) {
	if addr, err = process.FreeAddr(); err != nil {
		return nil, "", err
	}
	if n, err = b.newNode("n1", "", b.dir("data")); err != nil {
		return nil, "", err
	}
	n.argv = slices.Concat(n.argv, []string{flag, addr}, more)
	return n, addr, n.start(ctx)
}
