package sim

import (
	"errors"

	"github.com/openclaw/clawd/storage"
)

func (w *world) opCrash(m *machine, _ *Op, c *chance) {
	w.crash(m, func(n int) int { return c.below(n + 1) })
	w.startLater(m, c)
}

// opStop shuts a process down gracefully: it flushes and pushes everything.
func (w *world) opStop(m *machine, _ *Op, c *chance) {
	w.stop(m, c)
	if m.proc == nil {
		w.startLater(m, c)
	}
}

func (w *world) stop(m *machine, c *chance) {
	p := m.proc
	if m.stalled(w.now) { // the last flush stalls, and the process does not wait for it
		w.publishAll(p, c)
		if m.proc != nil && w.broken == nil {
			w.crash(m, func(n int) int { return c.below(n + 1) })
		}
		return
	}
	if p.flush != nil {
		w.endFlush(p, c)
	}
	if m.proc == nil || w.broken != nil {
		return
	}
	for range 3 { // calls in progress complete
		if len(p.waiters) == 0 || w.broken != nil || m.proc == nil {
			break
		}
		w.beginFlush(p, c)
		if m.proc != nil && p.flush != nil {
			w.endFlush(p, c)
		}
	}
	if m.proc == nil || w.broken != nil {
		return
	}
	p.waiters = nil
	w.logf("%s stops", m.name)
	if m.full {
		w.publishAll(p, c)
		if m.proc != nil && w.broken == nil {
			w.end(m)
			m.disk.engine = m.disk.engine.Crash(nil)
		}
		return
	}
	f, err := p.rep.Peers.BeginLastFlush(w.instant(p))
	if w.failed(p, "last flush", err) {
		return
	}
	w.noteFlush(p, f, c)
	w.endFlush(p, c)
	if m.proc == nil || w.broken != nil {
		return
	}
	m.stoppedCleanly = true
	w.end(m)
	m.owed.clean = true
	m.disk.engine = m.disk.engine.Crash(nil)
}

// end removes the process. The next start checks that acknowledged writes survived.
func (w *world) end(m *machine) {
	p := m.proc
	w.noteOrphanedRows(p)
	w.noteLostVectors(p)
	m.owed = &promised{run: p.run, floor: p.floor, accepted: p.accepted, regs: p.regFloor, holds: p.holdFloor}
	if p.troubled {
		m.owed.members = p.rep.Peers.Members(w.instant(p))
	}
	m.proc, m.full, m.faulty, m.stallEnd = nil, false, false, 0
}

// crash kills the process. Of the batches that were not synced, the first keep batches survive.
func (w *world) crash(m *machine, keep func(unsynced int) int) {
	w.coverage.hit(covCrash)
	f, kept := m.proc.flush, false
	m.disk.engine = m.disk.engine.Crash(func(n int) int {
		k := keep(n)
		kept = f != nil && f.written > 0 && k >= f.written
		return k
	})
	if f != nil {
		w.coverage.hit(covCrashInFlush)
		switch {
		case kept:
			f.becomeDurable(m.proc)
		case f.f.PushEarly && len(f.f.Pages) > 0:
			w.coverage.hit(covFlushLostAfterPush)
		}
	}
	w.logf("%s crashes; an unfinished flush is %s", m.name, map[bool]string{true: "kept", false: "lost"}[kept])
	m.stoppedCleanly = false
	w.end(m)
}

// endAfterDiskFailure ends a process whose disk has failed.
func (w *world) endAfterDiskFailure(m *machine) {
	w.coverage.hit(covDiskFailed)
	c := chance(w.id('f', uint64(m.id), m.starts))
	w.crash(m, func(n int) int { return c.below(n + 1) })
	w.startLater(m, &c)
}

func (w *world) opBackup(m *machine, _ *Op, _ *chance) {
	m.backup = w.copyDisk(m)
	w.logf("%s is backed up", m.name)
}

// copyDisk copies the visible state of the store, including a batch that is not synced.
func (w *world) copyDisk(m *machine) *disk {
	d := m.disk.clone()
	if f := m.proc.flush; f != nil && f.written > 0 {
		d.know, d.regs = f.know.clone(), f.regs.clone()
	}
	return d
}

func (w *world) opRestore(m *machine, _ *Op, c *chance) {
	if m.backup == nil {
		return
	}
	w.coverage.hit(covRestore)
	w.lostDurable, w.restored = true, true
	w.logf("%s is restored from its backup", m.name)
	if m.proc != nil {
		w.end(m)
	}
	m.owed = nil
	m.disk = m.backup.clone()
	m.disk.know.lossy = true
	w.startLater(m, c)
}

func (w *world) opLoseDisk(m *machine, _ *Op, c *chance) {
	if m.disk == nil {
		return
	}
	w.coverage.hit(covDiskLost)
	w.logf("%s loses its disk", m.name)
	w.loseDisk(m)
	if w.present() > 2 && c.permille(300) {
		w.coverage.hit(covDead)
		w.logf("%s is not replaced", m.name)
		m.gone = true
		return
	}
	w.startLater(m, c)
}

func (w *world) loseDisk(m *machine) {
	if m.proc != nil {
		w.end(m)
	}
	m.backup, m.owed, m.stoppedCleanly = nil, nil, false
	w.lostDurable = true
	if twin := w.twin(m); twin != nil {
		m.cloned, twin.cloned = false, false
	} else {
		w.lost = append(w.lost, m.disk.node)
	}
	w.newDisk(m)
}

// opClone starts a spare machine on a copy of another machine's disk, as an operator or a hypervisor may do by mistake.
func (w *world) opClone(m *machine, _ *Op, c *chance) {
	for _, spare := range w.machines[w.plan.Machines:] {
		if spare.disk != nil || spare.gone {
			continue
		}
		w.coverage.hit(covClone)
		w.logf("the disk of %s is copied to %s", m.name, spare.name)
		spare.disk = w.copyDisk(m)
		w.agedBy(spare, m)
		spare.cloned, w.lostDurable, w.doubled = true, true, true
		w.unclearAll() // as at a bootstrap
		// Peers cannot distinguish the two, so each may lack rows that the other has acknowledged.
		spare.disk.know.lossy = true
		m.mayMiss()
		w.startLater(spare, c)
		return
	}
}

// mayMiss marks a machine as lossy.
func (m *machine) mayMiss() {
	m.disk.know.lossy = true
	if m.proc == nil {
		return
	}
	m.proc.know.lossy = true
	if m.proc.flush != nil {
		m.proc.flush.know.lossy = true
	}
}

// replaced ends a process that has found a newer run of its node. If that run is live on a copy of the disk, the
// operator gives this machine an empty disk. Otherwise the run is an earlier one of this machine, and the next start
// supersedes it.
func (w *world) replaced(m *machine, c *chance) {
	w.coverage.hit(covReplaced)
	w.logf("%s finds that it was replaced", m.name)
	w.stop(m, c)
	if m.proc != nil {
		return
	}
	if twin := w.twin(m); twin != nil {
		twin.cloned = false // the only one left
		w.newDisk(m)
		m.backup, m.owed, m.cloned = nil, nil, false
	}
	w.startLater(m, c)
}

// twin returns the other machine with the same identity, if there is one.
func (w *world) twin(m *machine) *machine {
	for _, o := range w.machines {
		if o != m && o.disk != nil && o.disk.node == m.disk.node {
			return o
		}
	}
	return nil
}

// twins reports whether any two machines have the same identity.
func (w *world) twins() bool {
	for _, m := range w.machines {
		if m.disk != nil && w.twin(m) != nil {
			return true
		}
	}
	return false
}

// opJoin starts a spare machine as a new member.
func (w *world) opJoin(m *machine, _ *Op, c *chance) {
	if m.disk != nil {
		return
	}
	w.coverage.hit(covJoin)
	w.logf("%s joins", m.name)
	w.newDisk(m)
	w.startLater(m, c)
}

// opSplit partitions the machines into two sides.
func (w *world) opSplit(_ *machine, _ *Op, c *chance) {
	w.coverage.hit(covSplit)
	side := c.next()
	for a := range w.cut {
		for b := range w.cut[a] {
			w.cut[a][b] = side>>a&1 != side>>b&1
		}
	}
	w.logf("the network is cut: %s", w.cutName())
}

// opCut cuts one direction of one link.
func (w *world) opCut(m *machine, op *Op, _ *chance) {
	if m.id != op.P {
		w.coverage.hit(covOneWay)
		w.cut[m.id][op.P] = true
		w.logf("nothing of %s reaches %s any more", m.name, w.machines[op.P].name)
	}
}

// opCutLink cuts one link in both directions and leaves all others.
func (w *world) opCutLink(m *machine, op *Op, _ *chance) {
	if m.id != op.P {
		w.coverage.hit(covLink)
		w.cut[m.id][op.P], w.cut[op.P][m.id] = true, true
		w.logf("%s and %s do not reach each other any more", m.name, w.machines[op.P].name)
	}
}

func (w *world) opHeal(_ *machine, _ *Op, _ *chance) { w.heal() }

func (w *world) heal() {
	for a := range w.cut {
		clear(w.cut[a])
	}
	w.logf("the network is whole")
}

// opPause suspends a process for a while. Its clocks keep running.
func (w *world) opPause(m *machine, _ *Op, c *chance) {
	w.coverage.hit(covPause)
	m.until = w.now + 1000 + int64(c.below(maxPause-1000))
	for k, since := range m.proc.unsent {
		if since != 0 {
			m.proc.unsent[k] += m.until - w.now // a suspended process cannot send
		}
	}
	w.logf("%s is paused until %s", m.name, clockText(m.until))
}

// opClockJump steps a wall clock to a wrong time, or back to the correct one.
func (w *world) opClockJump(m *machine, _ *Op, c *chance) {
	w.coverage.hit(covClockJump)
	by := []int64{-100_000, -30_000, -2_000, 2_000, 30_000, 100_000}[c.below(6)]
	m.clock.OffsetMS += by
	m.lost = max(m.lost-by, 0)
	w.jumped += max(by, -by)
	w.unclearAll()
	w.logf("the clock of %s jumps by %d ms", m.name, by)
}

// opDiskFull fills a disk for a while: commits fail, and the process continues in memory.
func (w *world) opDiskFull(m *machine, _ *Op, c *chance) {
	if m.full {
		return
	}
	w.fillDisk(m, int64(c.below(20_000)))
}

func (w *world) fillDisk(m *machine, ms int64) {
	w.coverage.hit(covDiskFull)
	w.logf("the disk of %s is full", m.name)
	m.full, m.proc.troubled = true, true
	m.proc.store.SetFull(true)
	w.after(ms, m.proc, func(w *world, p *process) {
		w.logf("the disk of %s has room again", p.m.name)
		p.m.full = false
		p.store.SetFull(false)
	})
}

// opCorrupt damages a block of a disk. Reading the block ends the process; a start that reads it discards the disk.
func (w *world) opCorrupt(m *machine, _ *Op, c *chance) {
	if m.disk == nil || m.disk.empty || m.disk.damagedKey != nil {
		return
	}
	keys := m.disk.engine.Keys()
	if len(keys) == 0 {
		return
	}
	w.coverage.hit(covCorrupt)
	w.logf("a block of the disk of %s is damaged", m.name)
	m.disk.damagedKey = keys[c.below(len(keys))]
	m.disk.engine.CorruptKey(m.disk.damagedKey)
	m.faulty = m.proc != nil
}

var errDisk = errors.New("the disk gave up")

// opDiskFail makes one of the next disk operations fail, which ends the process.
func (w *world) opDiskFail(m *machine, _ *Op, c *chance) {
	if m.proc == nil {
		m.failAt = 1 + c.below(20)
		return
	}
	w.logf("the disk of %s is about to fail", m.name)
	m.faulty = true
	m.disk.engine.Inject(storage.FailNth(1+c.below(30), errDisk))
}
