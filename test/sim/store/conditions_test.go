package store

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/platform/task"
)

// failoverTime is the time after a fault from which no call to a healthy node may fail.
const failoverTime = 10 * time.Second

// contest is a schedule of conditional writes, during which one node at a time has a fault.
// Clients append their marks to lists, and take and release locks.
type contest struct {
	network
	t *testing.T

	changed   time.Time // when a fault last began or ended
	marks     int
	confirmed map[string][]string // by list
	refused   []string
	released  []string // locks
}

var faults = []fault{paused, cutOff, deaf, mute, lateCopies, diskFull, diskSlow, ended}

func TestNoFaultOfOneNodeUndoesAConditionalWrite(t *testing.T) {
	seen := Seen{}
	run := func(seed uint64) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runContest(t, seed, seen) })
		})
	}
	for i := range max(*schedules/10, 24) {
		run(*first + i)
	}
	for end := time.Now().Add(*duration / 4); time.Now().Before(end); {
		run(rand.Uint64N(1 << 40)) // -first repeats it
	}
	for _, event := range []string{"confirmed write", "unknown outcome", "late copy", "restart in order", "new member"} {
		if seen[event] == 0 {
			t.Errorf("never seen: %s", event)
		}
	}
	t.Log(seen)
}

func runContest(t *testing.T, seed uint64, seen Seen) {
	c := &contest{network: network{world: newWorld(seed, seen, nil), began: time.Now()}, t: t, confirmed: map[string][]string{}}
	c.Send = nil
	for range 3 {
		m := c.newMachine()
		m.Offset = c.Rand.Int64N(500)
		c.start(m)
	}
	c.exchange()
	for _, m := range c.Machines {
		c.serveLocked(m)
	}
	c.spreadGossip(time.Millisecond)

	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for _, request := range slices.Repeat([]func(*process) error{c.appendMark, c.appendMark, c.useLock}, 2) {
		clients.Go(func() { c.repeat(ctx, request) })
	}
	plan := rand.New(rand.NewPCG(seed, 1))
	c.suffer(plan, faults[seed%uint64(len(faults))])
	c.changeMembers(plan)
	stop()
	clients.Wait()
	task.Sleep(t.Context(), 15*time.Second) // the last late copies arrive
	c.locked(c.exchange)
	c.locked(c.exchange)
	c.checkEnd()
	for _, p := range c.processes {
		p.end()
	}
	c.tasks.Wait()
}

// spreadGossip lets one process after the other learn who is alive.
func (c *contest) spreadGossip(most time.Duration) {
	for _, p := range c.processes {
		task.Sleep(c.t.Context(), c.upTo(most))
		c.locked(p.gossipLocked)
	}
}

func (c *contest) suffer(plan *rand.Rand, f fault) {
	pass := func(least, more int) {
		task.Sleep(c.t.Context(), time.Duration(least*1000+plan.IntN(more*1000))*time.Millisecond)
	}
	p := c.processes[plan.IntN(len(c.processes))]
	pass(1, 2)
	c.setFault(p, f)
	pass(1, 7)
	if plan.IntN(2) == 0 {
		c.spreadGossip(time.Second)
	}
	if plan.IntN(2) == 0 {
		pass(9, 3)
	}
	c.setFault(p, healthy)
	c.spreadGossip(time.Second)
	pass(3, 3)
}

func (c *contest) setFault(p *process, f fault) {
	c.locked(func() {
		c.changed = time.Now()
		c.t.Logf("%v: %v has the fault %q", time.Since(c.began), p.machine, f)
		if p.fault == ended {
			c.Crash(p.machine)
			c.start(p.machine)
			c.serveLocked(p.machine)
			return
		}
		p.fault = f
		if f == ended {
			p.end()
		}
	})
}

func (c *contest) changeMembers(plan *rand.Rand) {
	p := c.processes[plan.IntN(len(c.processes))]
	if plan.IntN(2) == 0 {
		if err := p.Conditions.Stop(p.ctx); err != nil {
			c.t.Error(err)
		}
		c.locked(func() {
			c.exchange()
			c.Note(p.machine, "restart in order")
		})
		c.setFault(p, ended)
		c.setFault(p, healthy)
	} else {
		c.locked(func() {
			c.changed = time.Now()
			c.join(p.machine)
			c.serveLocked(c.Machines[len(c.Machines)-1])
		})
	}
	c.spreadGossip(300 * time.Millisecond)
	task.Sleep(c.t.Context(), 2*time.Second)
}

// repeat sends requests to any node, also to the one with the fault.
func (c *contest) repeat(ctx context.Context, request func(*process) error) {
	var open sync.WaitGroup
	defer open.Wait()
	for ; ctx.Err() == nil; task.Sleep(ctx, c.upTo(time.Second)) {
		var p *process
		c.locked(func() { p = pick(c.world, c.processes...) })
		open.Go(func() {
			began := time.Now()
			p.outlast(p.ctx, paused)
			if !p.has(ended) {
				c.checkAvailable(p, began, request(p))
			}
		})
	}
}

func (c *contest) checkAvailable(p *process, began time.Time, err error) {
	c.locked(func() {
		// A node that answers probes, but delays writes, is readmitted again and again.
		flaps := slices.ContainsFunc(c.processes, func(o *process) bool { return o.fault == lateCopies })
		mustServe := p.fault == healthy && began.Sub(c.changed) > failoverTime && !flaps
		failed := err != nil && !errors.Is(err, api.ErrPrecondition)
		if mustServe && (failed || time.Since(began) > time.Second) {
			c.t.Errorf("%v: healthy %v answers after %v: %v", began.Sub(c.began), p.machine, time.Since(began), err)
		}
	})
}

// onMajority is a request with replicas=majority.
func (p *process) onMajority(write func(context.Context) error) error {
	if err := p.CheckReplicas(api.ReplicasMajority); err != nil {
		return err
	}
	session, err := p.BeginSession(p.ctx, "")
	if err != nil {
		return err
	}
	session.WantReplicas(api.ReplicasMajority)
	if err = write(session); err == nil {
		if _, unconfirmed := p.AwaitReplicas(session, api.ReplicasMajority, 0); unconfirmed != nil {
			err = errors.Join(api.ErrOutcomeUnknown, unconfirmed)
		}
	}
	if p.has(ended) {
		return api.ErrOutcomeUnknown
	}
	return err
}

// byDefault is a request without replicas.
func (p *process) byDefault(write func(context.Context) error) error {
	err := write(p.ctx)
	if p.has(ended) {
		return api.ErrOutcomeUnknown
	}
	return err
}

func (c *contest) newMark() (mark string) {
	c.locked(func() {
		c.marks++
		mark = fmt.Sprint(c.Now, "ms/", c.marks)
	})
	return mark
}

func (c *contest) appendMark(p *process) error {
	var key string
	var confirmed []string
	c.locked(func() {
		key = fmt.Sprint("list", c.Rand.IntN(6))
		confirmed = c.confirmed[key]
	})
	if c.upTo(2*time.Millisecond) == time.Millisecond { // the other half acts on what its node has
		if err := p.FetchMajority(p.ctx); err != nil {
			return err
		}
		c.checkList(p, key, confirmed)
	}
	mark := c.newMark()
	put := api.Put{Tenant: tenant, Key: key, Value: []byte(mark), Cond: api.Condition{NoneMatch: []string{"*"}}}
	if have, err := p.GetKey(p.ctx, tenant, key); err == nil {
		put.Value = fmt.Appendf(nil, "%s %s", have.Value, mark)
		put.Cond = api.Condition{Match: []string{have.Version}}
	}
	request := p.onMajority
	if c.upTo(2*time.Millisecond) == time.Millisecond {
		request = p.byDefault
	}
	err := request(func(ctx context.Context) error { return second(p.PutKey(ctx, put)) })
	c.locked(func() {
		switch {
		case err == nil:
			c.confirmed[key] = append(c.confirmed[key], mark)
			c.Note(p.machine, "confirmed write")
		case errors.Is(err, api.ErrOutcomeUnknown):
			c.Note(p.machine, "unknown outcome")
		default:
			c.refused = append(c.refused, mark)
		}
	})
	return err
}

// useLock releases its lock even if the outcome of taking it is unknown.
func (c *contest) useLock(p *process) error {
	key := "lock" + c.newMark()
	taken := p.Decide(p.ctx, tenant, []api.DecidedWrite{{Put: api.Put{Key: key, Value: []byte("mine")}}})[0].Err
	if errors.Is(taken, api.ErrPrecondition) {
		c.t.Errorf("%s was executed twice", key)
	}
	if taken == nil || errors.Is(taken, api.ErrOutcomeUnknown) {
		if err := p.DeleteKey(p.ctx, tenant, key, api.Condition{}); err != nil && !errors.Is(err, api.ErrNotFound) {
			return err
		}
	}
	if !p.has(ended) {
		c.locked(func() { c.released = append(c.released, key) })
	}
	return taken
}

func (c *contest) checkList(p *process, key string, confirmed []string) (marks []string) {
	have, _ := p.GetKey(p.ctx, tenant, key) // an absent list has no marks
	marks = strings.Fields(string(have.Value))
	for _, mark := range confirmed {
		if !slices.Contains(marks, mark) {
			c.t.Errorf("%v: %s on %s lacks the confirmed %s: %v", time.Since(c.began), key, p.machine.Name, mark, marks)
		}
	}
	return marks
}

func (c *contest) checkEnd() {
	for _, p := range c.processes {
		for key, confirmed := range c.confirmed {
			for _, mark := range c.checkList(p, key, confirmed) {
				if slices.Contains(c.refused, mark) {
					c.t.Errorf("%s has the refused %s", key, mark)
				}
			}
		}
		for _, key := range c.released {
			if _, err := p.GetKey(p.ctx, tenant, key); !errors.Is(err, api.ErrNotFound) {
				c.t.Errorf("%s is back on %v: %v", key, p.machine, err)
			}
		}
	}
}
