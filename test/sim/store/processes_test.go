package store

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/conditional"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/rendezvous"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/internal/service"
	"github.com/openclaw/clawd/internal/service/kvstore"
	"github.com/openclaw/clawd/test/sim/link"
)

// network connects the services of the machines of a world, in the time of a synctest bubble.
type network struct {
	*world
	began time.Time
	tasks sync.WaitGroup

	mu        sync.Mutex // guards the world and the processes
	processes []*process
}

// fault is what is wrong with a process.
type fault string

const (
	healthy    fault = ""
	paused     fault = "pause"
	cutOff     fault = "cut"
	deaf       fault = "no incoming connections"
	mute       fault = "no outgoing connections"
	lateCopies fault = "late questions"
	diskFull   fault = "full disk"
	diskSlow   fault = "slow disk"
	ended      fault = "end of a process"
)

// process is one run of a machine. It implements conditional.Cluster.
type process struct {
	*kvstore.Store
	net     *network
	machine *machine
	member  rendezvous.Member
	ctx     context.Context
	end     context.CancelFunc

	fault fault
	alive []rendezvous.Member // what gossip has told this process
}

// locked runs a step of the world at the present time.
func (n *network) locked(step func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.Now = time.Since(n.began).Milliseconds()
	step()
}

func (n *network) upTo(most time.Duration) (d time.Duration) {
	n.locked(func() { d = time.Duration(n.Rand.Int64N(most.Milliseconds())+1) * time.Millisecond })
	return d
}

// serveLocked gives a started machine its service.
func (n *network) serveLocked(m *machine) {
	p := &process{net: n, machine: m, member: rendezvous.Member{Node: uint64(m.ID), Run: uint64(m.Run)}}
	p.ctx, p.end = context.WithCancel(context.Background())
	ready := make(chan struct{})
	close(ready)
	boot, booted := n.Instant(m), time.Now()
	p.Store = service.NewProcess(service.Options{
		Now: func() crdt.Instant {
			age := time.Since(booted)
			return crdt.Instant{Wall: boot.Wall + age.Milliseconds(), Mono: boot.Mono + age.Nanoseconds()}
		},
		Go:            func(_ string, run func(context.Context) error) { n.tasks.Go(func() { _ = run(p.ctx) }) },
		Guard:         access.NewGuard(access.Options{}),
		Telemetry:     telemetry.NewRecorder(telemetry.NewRegistry(prometheus.NewRegistry()), -1),
		FlushFails:    func() bool { return p.has(diskFull) },
		WritesAreSlow: func() bool { return p.has(diskSlow) },
		Wait:          p.flush, Pull: p.pull, Deciders: p, BecameReady: ready, Logger: slog.New(slog.DiscardHandler),
	}).Load(m.ID, m.Replica, nil).Store
	n.processes = slices.DeleteFunc(n.processes, func(old *process) bool { return old.machine == m })
	n.processes = append(n.processes, p)
	p.gossipLocked()
}

// gossipLocked tells a process who is alive.
func (p *process) gossipLocked() {
	if p.fault == paused || p.fault == ended {
		return
	}
	var list []replication.PeerStatus
	p.alive = nil
	for _, o := range p.net.processes {
		switch {
		case o == p:
		case p.fault == cutOff || slices.Contains([]fault{paused, cutOff, ended}, o.fault):
			list = append(list, replication.PeerStatus{Node: o.machine.ID, State: replication.PeerFailed})
		default:
			list = append(list, replication.PeerStatus{Node: o.machine.ID, Run: o.machine.Run, State: replication.PeerAlive})
			p.alive = append(p.alive, o.member)
		}
	}
	p.machine.Peers.SetPeers(p.net.Instant(p.machine), list)
}

func (p *process) has(faults ...fault) (has bool) {
	p.net.locked(func() { has = slices.Contains(faults, p.fault) })
	return has
}

// outlast returns when the process has none of the faults, or when ctx ends.
func (p *process) outlast(ctx context.Context, faults ...fault) {
	for p.has(faults...) && ctx.Err() == nil {
		task.Sleep(ctx, 50*time.Millisecond)
	}
}

func (p *process) flush(ctx context.Context, _ commit.Wait) (err error) {
	task.Sleep(p.ctx, p.net.upTo(20*time.Millisecond))
	if p.has(diskSlow) {
		task.Sleep(ctx, p.net.upTo(6*time.Second))
	}
	p.outlast(p.ctx, paused)
	p.net.locked(func() {
		if p.fault == diskFull || p.fault == ended || ctx.Err() != nil {
			err = api.ErrUnavailable
			return
		}
		p.net.Flush(p.machine)
	})
	return err
}

func (p *process) Peers() (peers []rendezvous.Member) {
	p.net.locked(func() { peers = slices.Clone(p.alive) })
	return peers
}

// call runs a request on a peer. The request arrives even after its sender has given up.
func (p *process) call(ctx context.Context, node uint64, mayBeLate bool, serve func(peer *process) error) error {
	p.outlast(p.ctx, paused)
	defer p.outlast(p.ctx, paused)
	var peer *process
	p.net.locked(func() {
		for _, o := range p.net.processes {
			if o.member.Node == node && slices.Contains(p.alive, o.member) {
				peer = o
			}
		}
	})
	if peer == nil || peer.has(ended) || p.has(ended) {
		return conditional.ErrNotSent
	}
	travel := func() {
		task.Sleep(peer.ctx, p.net.upTo(10*time.Millisecond))
		p.outlast(peer.ctx, cutOff, mute)
		peer.outlast(peer.ctx, paused, cutOff, deaf)
	}
	answered := make(chan error, 1)
	p.net.tasks.Go(func() {
		if mayBeLate && peer.has(lateCopies) {
			task.Sleep(peer.ctx, p.net.upTo(12*time.Second))
		}
		travel()
		err := serve(peer)
		travel()
		if err != nil || peer.has(ended) {
			err = io.ErrUnexpectedEOF
		}
		answered <- err
	})
	select {
	case err := <-answered:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *process) Ask(ctx context.Context, to rendezvous.Member, _ string, question, answer any) error {
	var q conditional.Question
	var a conditional.Answer
	if err := recode(question, &q); err != nil {
		return err
	}
	err := p.call(ctx, to.Node, len(q.Writes) > 0, func(peer *process) (err error) {
		if ctx.Err() != nil && len(q.Writes) > 0 {
			p.net.locked(func() { p.net.Note(peer.machine, "late copy") })
		}
		a, err = peer.Conditions.Answer(peer.ctx, &q)
		return err
	})
	if err != nil {
		return err
	}
	return recode(&a, answer)
}

func recode(from, to any) error {
	text, err := json.Marshal(from)
	return errors.Join(err, json.Unmarshal(text, to))
}

// pull exchanges changes in both directions, which also stands for the pushes.
func (p *process) pull(ctx context.Context, from crdt.NodeID) error {
	return p.call(ctx, uint64(from), false, func(peer *process) error {
		p.outlast(p.ctx, paused)
		p.net.locked(func() {
			if p.fault == ended || peer.fault == ended {
				return
			}
			p.net.Pull(peer.machine, p.machine, link.AllPages)
			if peer.fault != diskFull && peer.fault != diskSlow {
				peer.machine.Node.RequestFull()
				p.net.Flush(peer.machine)
			}
			p.net.Pull(p.machine, peer.machine, link.AllPages)
		})
		return nil
	})
}

// Timeout implements conditional.Cluster.
func (*process) Timeout(near time.Duration) time.Duration { return near }
