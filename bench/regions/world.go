package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/netns"
	"github.com/openclaw/clawd/test/process"
)

// The regions. The central Redis runs in us, which is nearest to the others.
const (
	us = iota
	eu
	ap
	regions
)

var (
	names      = [regions]string{"us", "eu", "ap"}
	roundTrips = map[[2]int]time.Duration{{us, eu}: 80 * time.Millisecond, {us, ap}: 160 * time.Millisecond, {eu, ap}: 250 * time.Millisecond}
)

const loss = 0.01

// world has one machine in each region, with a node, a Redis, and their callers.
type world struct {
	wire    *netns.Wire
	hosts   []*netns.Host
	nodes   []*cluster.Node
	closers []func() error
}

func (w *world) open(ctx context.Context, binary string) error {
	binary, err := filepath.Abs(binary)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "clawd-regions-")
	if err != nil {
		return err
	}
	w.wire = netns.NewWire(1)
	nodes := cluster.New(binary, dir)
	w.closers = append(w.closers, func() error { return os.RemoveAll(dir) }, w.wire.Close, nodes.Close)
	for _, name := range names {
		if err := w.addHost(name, dir, nodes); err != nil {
			return err
		}
	}
	w.nodes = nodes.Nodes()
	if err := w.connect(loss); err != nil {
		return err
	}
	return nodes.StartAll(ctx)
}

func (w *world) addHost(name, dir string, nodes *cluster.Cluster) error {
	host, err := w.wire.Host(name)
	if err != nil {
		return err
	}
	w.hosts = append(w.hosts, host)
	// CUBIC is the default of Linux. This machine may use BBR, which suffers less from loss.
	if err := host.Run("ip", "route", "replace", "10.77.0.0/24", "dev", "tun0", "congctl", "cubic"); err != nil {
		return err
	}
	redis, err := host.Start(process.Command{
		Argv: []string{"redis-server", "--save", "", "--protected-mode", "no"}, Dir: dir, Log: filepath.Join(dir, name+".redis"),
	})
	if err != nil {
		return err
	}
	w.closers = append(w.closers, redis.Kill)
	_, err = nodes.AddOn(host)
	return err
}

// connect sets all links. The links of ap have a loss of their own.
func (w *world) connect(lossOfAP float64) (err error) {
	for ends, roundTrip := range roundTrips {
		link := netns.Link{Delay: roundTrip / 2, Loss: loss}
		if ends[1] == ap {
			link.Loss = lossOfAP
		}
		a, b := names[ends[0]], names[ends[1]]
		err = errors.Join(err, w.wire.Set(a, b, link), w.wire.Set(b, a, link))
	}
	return err
}

func (w *world) close() (err error) {
	for _, end := range slices.Backward(w.closers) {
		err = errors.Join(err, end())
	}
	return err
}
