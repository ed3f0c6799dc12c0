package sim

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/platform/errkind"
)

// Registers and counters use separate keys. A key that changes from a deleted register to a counter may lose increments
// while the nodes collect the tombstone one after the other.
func registerName(i int) string { return fmt.Sprintf("key%d", i) }
func counterName(i int) string  { return fmt.Sprintf("counter%d", i) }

func kvKey(name string) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpaceKV, Tenant: tenant, Name: name}
}

func (w *world) opKVPut(m *machine, op *Op, c *chance) {
	w.putRegister(m.proc, registerName(c.below(w.plan.Keys)), op, c)
}

func (w *world) putRegister(p *process, name string, op *Op, c *chance) {
	write := keyvalue.Write{Value: fmt.Appendf(nil, "%016x", op.R)}
	if c.permille(200) {
		write.TTL = time.Duration(1+c.below(60)) * time.Second
	}
	_, _, wait, err := p.rep.KV.Put(w.instant(p), tenant, name, write)
	if w.failed(p, "kv put", err) {
		return
	}
	w.logf("%s: put %s", w.ledger.runs[p.run].name, name)
	w.coverage.hit(covKVPut)
	if v := w.wrote(p, kvKey(name), wait); v != nil && (v.deleted || !bytes.Equal(v.value, write.Value)) {
		w.fail("E4", "%s stores %s: expected %q, got %q", p.m.name, name, write.Value, v.value)
	}
}

func (w *world) opKVDelete(m *machine, _ *Op, c *chance) {
	p := m.proc
	name := registerName(c.below(w.plan.Keys))
	var cond keyvalue.Condition
	if c.permille(300) {
		// With a condition, only a counter that the node knows is deleted. The tombstone of an unknown key is that of a register.
		name, cond = counterName(c.below(w.plan.Keys)), func(keyvalue.Entry, bool) error { return nil }
	}
	wait, err := p.rep.KV.Delete(w.instant(p), tenant, name, cond)
	if errors.Is(err, errkind.NotFound) && cond == nil && p.rep.KV.Clustered() {
		err = nil // the deletion applies to what other nodes have
	}
	if w.refused(p, "kv delete", err, errkind.NotFound) {
		return
	}
	w.logf("%s: delete %s", w.ledger.runs[p.run].name, name)
	w.coverage.hit(covKVDelete)
	w.wrote(p, kvKey(name), wait)
}

func (w *world) opKVIncrement(m *machine, _ *Op, c *chance) {
	p := m.proc
	name := counterName(c.below(w.plan.Keys))
	k := w.ledger.key(crdt.KindCounter, w.counterKey(&p.regs, name).Encode())
	if k < 0 {
		return
	}
	by := int64(c.below(20) - 6)
	n, wait, err := p.rep.KV.Increment(w.instant(p), tenant, name, by)
	if w.failed(p, "kv increment", err) {
		return
	}
	a := amount{consumed: uint64(max(by, 0)), refunded: uint64(max(-by, 0))}
	if by == 0 {
		a = amount{consumed: 1, refunded: 1} // see bucket.Table.Count
	}
	beganAnew := n == by && w.isArriving(p, k)
	w.accept(p, k, a)
	known := w.ledger.sum(&p.know, k).plus(p.pending[k])
	if beganAnew {
		known = a
	}
	if want := int64(known.consumed - known.refunded); n != want && !p.know.lossy && !w.forgotLiveNode && !w.ledger.doubtful(&p.know, k) {
		w.fail("E6", "%s increments %s: expected %d, of which it was told, got %d", p.m.name, name, want, n)
	}
	w.logf("%s: %s += %d", w.ledger.runs[p.run].name, name, by)
	w.coverage.hit(covIncrement)
	w.promise(p, k, "sync", wait)
}

func (w *world) counterKey(regs *regKnowledge, name string) crdt.CounterKey {
	key := crdt.CounterKey{Tenant: tenant, Name: name}
	if k, known := w.ledger.regs.keyOf[kvKey(name).Encode()]; known {
		if v := w.ledger.regs.value(*regs, k); v != nil {
			key.Epoch = v.version
		}
	}
	return key
}

func (w *world) opKVGet(m *machine, _ *Op, c *chance) {
	p := m.proc
	if c.permille(500) {
		w.getRegister(p, registerName(c.below(w.plan.Keys)))
	} else {
		w.getCounter(p, counterName(c.below(w.plan.Keys)))
	}
}

func (w *world) getRegister(p *process, name string) {
	now := w.instant(p)
	e, err := p.rep.KV.Get(now, tenant, name)
	if err != nil && !errors.Is(err, errkind.NotFound) {
		w.failed(p, "kv get", err)
		return
	}
	var v *regValue
	if k, known := w.ledger.regs.keyOf[kvKey(name).Encode()]; known {
		v = w.ledger.regs.value(p.regs, k)
	}
	visible := v != nil && !v.deleted && (v.expires == 0 || now.Wall < v.expires)
	if visible && err != nil && w.mayHaveExpired(v.expires) {
		return
	}
	if visible != (err == nil) || visible && !bytes.Equal(e.Value, v.value) {
		w.fail("I6", "%s reads %s: expected %v, got %q (%v)", p.m.name, name, v, e.Value, err)
	}
}

// mayHaveExpired reports whether a value may have become a tombstone. That takes the clocks of a majority: at least two,
// unless a node was alone, or was isolated for so long that it used its own clock. A node that receives the tombstone
// lacks the value even if its own clock is behind.
func (w *world) mayHaveExpired(expires int64) bool {
	if expires == 0 {
		return false
	}
	passed, enough := 0, min(2, w.plan.Machines)
	if w.longIsolation {
		enough = 1
	}
	for _, m := range w.machines {
		if m.gone || m.disks > 1 || m.disk != nil && w.forgotten(m.disk.node) {
			enough = 1
		}
		if expires <= m.wall(w.now)+w.jumped+crdt.MaxSkew.Milliseconds() {
			passed++
		}
	}
	return passed >= enough
}

func (w *world) getCounter(p *process, name string) {
	e, err := p.rep.KV.Get(w.instant(p), tenant, name)
	if err != nil && !errors.Is(err, errkind.NotFound) {
		w.failed(p, "kv get", err)
		return
	}
	k, known := w.ledger.keyOf[string(crdt.KindCounter)+w.counterKey(&p.regs, name).Encode()]
	var want int64
	if known && (err == nil || !w.isArriving(p, k)) {
		a := w.ledger.sum(&p.know, k).plus(p.pending[k])
		want = int64(a.consumed - a.refunded)
	}
	if e.Number != want && !p.know.lossy && !w.forgotLiveNode && !(known && w.ledger.doubtful(&p.know, k)) {
		w.fail("E6", "%s reads %s: expected %d, of which it was told, got %d (%v)", p.m.name, name, want, e.Number, err)
	}
}

// isArriving reports whether a node has only such rows of a counter whose sessions have not ended,
// or are in doubt. The counter may then be absent, because its expiry may still follow.
func (w *world) isArriving(p *process, k int) bool {
	tx := p.rep.Node.Read()
	defer tx.End()
	for origin, run := range w.ledger.runOf {
		at := p.know.get(run, k)
		if at > 0 && p.rep.Peers.Reached(tx, origin, w.ledger.runs[run].rows[k][at-1].row.Birth) {
			return false
		}
	}
	return p.pending[k] == amount{}
}
