package store

import (
	"io"
	"slices"
	"strconv"

	"github.com/openclaw/clawd/internal/core/decider"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/test/sim/link"
	"github.com/openclaw/clawd/test/sim/rig"
)

// contest is a schedule of conditional writes, during which nodes join and restart in order.
type contest struct {
	*world
	processes map[*machine]*deciderProcess
	confirmed map[string]int // increments by key
}

type deciderProcess struct {
	table   decider.Table
	phase   decider.Phase
	answers []func() // to its greetings; they arrive in any order
}

// RunConditions is Run for such a schedule. Every node that takes itself for the deciding node of a
// key must have all confirmed increments of that key.
func RunConditions(seed uint64, seen Seen, story io.Writer) (err error) {
	c := contest{world: newWorld(seed, seen, story), processes: map[*machine]*deciderProcess{}, confirmed: map[string]int{}}
	defer rig.Catch(seed, &err)
	for range 2 {
		c.start(c.newMachine())
	}
	c.exchange()
	events := slices.Repeat([]func(*machine){c.increment, c.increment, c.receiveAnswer, c.FlushHalf}, 4)
	events = append(events, c.deliver, c.deliver, c.advance, c.join)
	for range 400 {
		c.Now += c.Rand.Int64N(200)
		pick(c.world, events...)(pick(c.world, c.Machines...))
	}
	return nil
}

func memberOf(m *machine) decider.Member {
	return decider.Member{Node: uint64(m.ID), Run: uint64(m.Run)}
}

func (c *contest) process(m *machine) *deciderProcess {
	if p := c.processes[m]; p == nil || p.table.Self != memberOf(m) {
		c.processes[m] = &deciderProcess{table: decider.Table{Self: memberOf(m)}}
	}
	return c.processes[m]
}

// advance moves a process to its next phase. A stopped one hands over its writes, and starts again.
func (c *contest) advance(m *machine) {
	if p := c.process(m); p.phase != decider.Stopped {
		p.phase++
		return
	}
	c.Flush(m)
	for _, peer := range c.Machines {
		c.Pull(peer, m, link.AllPages)
	}
	c.Crash(m)
	c.start(m)
	c.Note(m, "restart in order")
}

// increment offers any node a conditional write, as a sender with an outdated list of members would.
func (c *contest) increment(m *machine) {
	p := c.process(m)
	if p.phase != decider.Deciding {
		return
	}
	key := pick(c.world, "a", "b", "c")
	now := c.Instant(m).Mono
	var alive []decider.Member
	for _, peer := range c.Machines {
		if peer != m {
			alive = append(alive, memberOf(peer))
		}
	}
	if due := p.table.Due(now, alive); len(due) > 0 {
		c.greet(m, pick(c.world, due...))
		return
	}
	if before, found := p.table.Before(now, key); found {
		c.greet(m, before)
		return
	}
	condition := func(have keyvalue.Entry, _ bool) error { //nolint:unparam // the type of a condition
		if count, _ := strconv.Atoi(string(have.Value)); count != c.confirmed[key] {
			c.fail("one winner", "%v decides %s from %d, but %d increments are confirmed", m, key, count, c.confirmed[key])
		}
		return nil
	}
	_, err := m.KV.Update(c.Instant(m), tenant, func(t *keyvalue.Txn) error {
		_, _, err := t.Put(key, keyvalue.Write{Value: []byte(strconv.Itoa(c.confirmed[key] + 1)), Cond: condition})
		return err
	})
	c.Must(err)
	c.confirmed[key]++
	c.Note(m, "conditional write")
}

func (c *contest) greet(m *machine, to decider.Member) {
	at := slices.IndexFunc(c.Machines, func(peer *machine) bool { return memberOf(peer) == to })
	if at < 0 {
		return
	}
	peer := c.Machines[at]
	p := c.process(m)
	round := p.table.Round()
	c.process(peer).table.Hear(c.Instant(peer).Mono, memberOf(m))
	phase := c.process(peer).phase
	if phase != decider.Starting {
		c.Flush(peer)
		c.Pull(m, peer, link.AllPages)
	}
	p.answers = append(p.answers, func() { p.table.Greeted(to, phase, round) })
}

func (c *contest) receiveAnswer(m *machine) {
	if p := c.process(m); len(p.answers) > 0 {
		i := c.Rand.IntN(len(p.answers))
		p.answers[i]()
		p.answers = slices.Delete(p.answers, i, i+1)
	}
}
