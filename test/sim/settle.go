package sim

import (
	"fmt"
	"slices"

	"github.com/openclaw/clawd/crdt"
)

// settle ends all faults, lets all nodes synchronise, and checks that they agree with each other and with the ledger.
func (w *world) settle() {
	w.settling, w.calm = true, true
	w.queue.clear()
	w.heal()
	w.logf("the faults are over")
	w.repairAll()
	w.dismiss()
	for _, m := range w.members() {
		w.gossip(m)
	}
	for _, n := range w.lost {
		w.forgetSomewhere(n)
	}
	w.exchange()
	w.restartReplaced()
	w.replaceIncomplete()
	for _, m := range w.machines {
		w.bringUp(m) // nodes that learned in the exchange that they were forgotten
	}
	for _, n := range w.lost { // the node that forgot them first may have been one of those
		if w.forgotLiveNode || slices.ContainsFunc(w.members(), func(m *machine) bool { return !w.knowsFormerMember(m.proc, n) }) {
			w.forgetSomewhere(n)
		}
	}
	w.converge()
	if w.lostDurable {
		w.checkConsistency()
	}
	if len(w.bills) > 0 { // a node resolves the claims of a former member when it scans its claims
		w.sweepAll()
		w.converge()
	}
	if len(w.holds.list) > 0 {
		w.agreeOnHolds()
	}
	w.checkEqual()
	w.checkHolds()
	if w.plan.Age {
		w.age()
	}
	w.note()
	w.checkAgreement()
}

// dismiss answers the waiting calls, and ends those that would wait again. A client that requests one reserve mark after
// another would prevent convergence.
func (w *world) dismiss() {
	c := chance(w.plan.Seed + 4)
	for range 2 {
		for _, m := range w.members() {
			if m.proc != nil && len(m.proc.waiters) > 0 {
				w.flushOnce(m.proc, &c)
			}
		}
	}
	for _, m := range w.members() {
		m.proc.waiters = nil
	}
}

// restartReplaced restarts the nodes that find a newer run of their own, from before the restore of a backup.
func (w *world) restartReplaced() {
	c := chance(w.plan.Seed + 2)
	for _, m := range w.members() {
		if m.proc != nil && m.proc.rep.Peers.Replaced() {
			w.replaced(m, &c)
			w.bringUp(m)
		}
	}
}

// replaceIncomplete gives an empty disk to each node that needs a snapshot. A real node rebuilds
// its store instead, which package operation simulates.
func (w *world) replaceIncomplete() {
	for _, m := range w.members() {
		if m.proc != nil && w.needsSnapshot(m.proc) {
			w.logf("%s lacks collected rows", m.name)
			w.startAsNewNode(m)
		}
	}
}

// needsSnapshot reports whether a restored node lacks rows that a peer has collected. No pull can
// bring them.
func (w *world) needsSnapshot(p *process) bool {
	if !p.know.lossy {
		return false
	}
	have := p.rep.Peers.Received()
	for _, peer := range w.running() {
		receipt, _, err := peer.store.Receipt(peer.rep.Node.Run)
		w.must(err)
		if peer != p && have[peer.rep.Node.Run] < receipt.Dropped {
			return true
		}
	}
	return false
}

// repairAll starts all machines that belong to the cluster.
func (w *world) repairAll() {
	for _, m := range w.machines {
		m.until = 0
		switch {
		case m.cloned:
			w.undoClone(m)
		case m.disk != nil && m.disk.damagedKey != nil && !m.gone:
			w.loseDisk(m) // the operator replaces the damaged disk
		case m.faulty:
			w.crash(m, func(int) int { return 0 })
		case m.proc != nil:
			m.full, m.stallEnd = false, 0
			m.proc.store.SetFull(false)
		}
		m.failAt = 0
	}
	for range 2 { // an empty machine needs a running donor
		for _, m := range w.machines {
			w.bringUp(m)
		}
	}
	for _, m := range w.machines {
		if m.disk == nil || m.gone || m.proc != nil || w.broken != nil {
			continue
		}
		w.bringUp(m)
		if m.proc != nil || w.broken != nil {
			continue // the start of another node has revealed that this one was forgotten
		}
		w.newDisk(m)
		m.disk.empty = false // no donor is left
		w.start(m)
	}
}

// undoClone removes the copy of a disk, and gives the original machine an empty one, because the peers may have sealed
// its run.
func (w *world) undoClone(m *machine) {
	if o := w.twin(m); o != nil && !o.gone {
		o.proc = nil
		w.newDisk(o)
		o.owed, o.backup = nil, nil
	}
	w.lost = append(w.lost, m.disk.node)
	m.proc, m.disk, m.gone = nil, nil, true
}

// members returns the machines that are up at the end.
func (w *world) members() (list []*machine) {
	for _, m := range w.machines {
		if m.proc != nil && w.broken == nil {
			list = append(list, m)
		}
	}
	return list
}

// forgetSomewhere forgets a node at any machine that lists it.
func (w *world) forgetSomewhere(n crdt.NodeID) {
	for _, m := range w.members() {
		if w.forget(m.proc, n) {
			return
		}
	}
}

// converge exchanges pages until no node receives anything new. Three rounds must suffice: one for the rows, one for
// relayed rows, and one for the version vectors of the second.
func (w *world) converge() {
	for range 3 {
		w.progress = false
		w.exchange()
		if !w.progress {
			return
		}
	}
}

// exchange makes every node flush and pull from every other.
func (w *world) exchange() {
	c := chance(w.plan.Seed)
	w.flushAll(&c)
	for _, a := range w.members() {
		for _, b := range w.members() {
			if a != b && a.proc != nil && b.proc != nil && w.broken == nil {
				w.pull(a.proc, b, &c)
			}
		}
	}
	w.now += 100
	w.flushAll(&c)
}

// greetAll makes every node flush and send empty pages, which suffices while nothing is consumed.
func (w *world) greetAll() {
	c := chance(w.plan.Seed + 3)
	w.flushAll(&c)
	for _, a := range w.members() {
		for _, b := range w.members() {
			if a != b && a.proc != nil && w.broken == nil {
				w.greet(a.proc, b, &c)
			}
		}
	}
	w.now += 100
	w.flushAll(&c)
}

func (w *world) flushAll(c *chance) {
	for _, m := range w.members() {
		w.flushOnce(m.proc, c)
	}
}

// checkEqual checks that all nodes have received the same rows.
func (w *world) checkEqual() {
	best, regs := w.union()
	for _, m := range w.members() {
		w.checkStore(m.proc)
		w.checkIndex(m.proc)
		w.checkKnows(m, &best, regs)
	}
	w.checkVectors()
	w.checkAudits()
	w.checkBills()
}

// union returns the combined knowledge of the machines.
func (w *world) union() (best knowledge, regs regKnowledge) {
	for _, m := range w.members() {
		for i, at := range m.disk.know.at {
			if at > 0 {
				best.learn(i/maxKeys, i%maxKeys, int(at))
			}
		}
		for number, at := range m.disk.know.parts {
			if at > 0 {
				best.learnPart(w.holds.byNumber(number), int(at))
			}
		}
		for key, at := range m.disk.regs {
			if at > 0 {
				regs.learn(&w.ledger.regs, key, int(at))
			}
		}
	}
	return best, regs
}

// checkKnows checks that a machine has received all that any other one has. There is one exception: rows that were
// omitted because of a deletion may be lost with that deletion's only disk, if their run was collected before a
// consistency check.
func (w *world) checkKnows(m *machine, best *knowledge, regs regKnowledge) {
	if m.disk.know.lossy {
		return
	}
	for i, at := range best.at {
		run, k := i/maxKeys, i%maxKeys
		if have := m.disk.know.get(run, k); have < int(at) && !w.void(&regs, k) && !w.ledger.runs[run].disowned && !(w.lostDurable && w.deleted(k)) {
			r := w.ledger.runs[run]
			w.fail("I3", "all is quiet; what %s was told that %s wrote for %s: expected seq %d, as others were, got number %d of %d",
				m.name, r.name, w.keyName(k), r.rows[k][at-1].row.Seq, have, at)
			return
		}
	}
	for key, at := range regs {
		if have := m.disk.regs.get(key); have != int(at) && !w.cutOffAll(key) {
			w.fail("I3", "all is quiet; register %q at %s: expected value number %d, got %d", w.ledger.regs.keys[key], m.name, at, have)
			return
		}
	}
}

// checkVectors checks that all version vectors are equal, except for collected runs. A member does not report a vector that it
// doubts, and a doubt can last for the life of a message. The cluster is quiet only after that.
func (w *world) checkVectors() {
	difference := w.vectorDifference()
	if difference != "" && slices.ContainsFunc(w.members(), doubts) {
		w.now += w.plan.messageLife().Milliseconds() * 11 / 10 // a machine's clock may be slow
		w.greetAll()
		w.converge()
		difference = w.vectorDifference()
	}
	if difference != "" {
		w.fail("I3", "all is quiet; %s", difference)
	}
}

func doubts(m *machine) bool {
	tx := m.proc.rep.Node.Read()
	defer tx.End()
	return len(m.proc.rep.Peers.Awaited(tx)) > 0
}

// vectorDifference describes a version vector on which two members disagree, if there is one.
func (w *world) vectorDifference() string {
	members := w.members()
	var all []crdt.VersionVector
	for _, m := range members {
		have := m.proc.rep.Peers.Received()
		collected, err := m.proc.store.Collected()
		w.must(err)
		for o := range collected {
			delete(have, o)
		}
		all = append(all, have)
	}
	for i, m := range members {
		for o, seq := range all[0] {
			if have, ok := all[i][o]; ok && have != seq && !w.disowned(o) && !m.disk.know.lossy && !members[0].disk.know.lossy {
				return fmt.Sprintf("the vector of %s for %s: expected %d, as at %s, got %d", m.name, w.runName(o), seq, members[0].name, have)
			}
		}
	}
	return ""
}

func (w *world) disowned(o crdt.Origin) bool {
	i, known := w.ledger.runOf[o]
	return known && w.ledger.runs[i].disowned
}

// checkAudits checks that consistency checks find no difference.
func (w *world) checkAudits() {
	members := w.members()
	for i := 1; i < len(members); i++ {
		w.audit(members[0].proc, members[i].proc)
	}
}

// checkConsistency runs the consistency check between all nodes, because a write on a lost disk may have kept an older one from
// being sent; see superseded.
func (w *world) checkConsistency() {
	members := w.members()
	for i, a := range members {
		for j, b := range members {
			if i != j {
				w.audit(a.proc, b.proc)
			}
		}
	}
	w.exchange()
}

// sweepAll runs a complete garbage collection on every node.
func (w *world) sweepAll() {
	for _, m := range w.members() {
		for range 60 {
			if w.broken != nil || w.collect(m.proc, 64).Finished {
				break
			}
		}
	}
}

// maxClockDifference returns the largest clock difference. It matters because the writer's clock decides when a row is idle and
// when a run has ended.
func (w *world) maxClockDifference() (ms int64) {
	least, most := w.machines[0].clock.OffsetMS, w.machines[0].clock.OffsetMS
	for _, m := range w.machines {
		least, most = min(least, m.clock.OffsetMS), max(most, m.clock.OffsetMS)
	}
	return most - least + w.jumped
}

// age lets all keys become idle, and checks that they are collected and that later consumption counts once.
func (w *world) age() {
	begun := w.now
	w.now += w.maxClockDifference()
	for range 4 {
		w.now += w.plan.Idle.Milliseconds()*11/10 + 1000 // clocks drift
		w.greetAll()
		w.sweepAll()
	}
	if w.lostDurable || w.orphanedRows && w.lostVectors {
		// A run whose disk was lost, or never had its last rows, may leave rows that no vector covers. They are collected when the wait for
		// members ends.
		w.now += w.plan.Forget.Milliseconds() + w.maxClockDifference()
		w.greetAll()
		w.sweepAll()
	}
	w.exchange() // a node that has collected a run reports that in its answer to a pull
	w.sweepAll()
	w.greetAll()
	w.sweepAll()
	w.greetAll()
	w.checkBounded()
	w.checkFull(begun)
	w.revive()
	w.forgetClaims()
	w.forgottenHolds()
}

// checkBounded checks that all idle keys are collected.
func (w *world) checkBounded() {
	for _, m := range w.members() {
		w.checkStore(m.proc)
		for k := range w.ledger.keys {
			for _, s := range w.slots(m, k) {
				w.fail("I13", "all is idle; rows of %s at %s: expected none, got %s of %s", w.keyName(k), m.name, rowText(s.Row), w.runName(s.Origin))
				return
			}
		}
		collected, err := m.proc.store.Collected()
		w.must(err)
		w.coverage.add(covRetired, uint64(len(collected)))
		runs, err := m.proc.store.Vectors()
		w.must(err)
		for o := range runs {
			if _, ours := w.ledger.runOf[o]; !ours {
				w.fail("I13", "vectors at %s: expected those of runs that once were, got %v", m.name, o)
			}
		}
		described, err := m.proc.store.Runs()
		w.must(err)
		for o := range described {
			if _, ours := w.ledger.runOf[o]; !ours {
				w.fail("I13", "descriptors at %s: expected those of runs that once were, got %v", m.name, o)
			}
		}
	}
}

// checkFull checks that a bucket that has been idle for long enough is full on every node, however rarely it was read.
func (w *world) checkFull(since int64) {
	w.now += 3_000_000
	w.greetAll()
	w.now++
	for _, m := range w.members() {
		for i := range w.plan.Agents {
			q := &request{agent: agentName(i), n: 1}
			r := q.of()
			v, err := m.proc.rep.Explain(w.instant(m.proc), &r)
			w.must(err)
			if w.broken != nil {
				return
			}
			b := v.Own()
			l := b.Policy.Limit()
			if idle := refill(&l, w.now-since, -30_000); idle > l.Capacity+l.FloorAmong(len(w.machines)) && b.Level < l.Capacity {
				w.fail("I15", "the level of %s at %s after %d ms, in which it fills twice: expected %d, got %d", q.agent, m.name, w.now-since, l.Capacity, b.Level)
			}
		}
	}
}

// revive uses every key once more.
func (w *world) revive() {
	c := chance(w.plan.Seed + 1)
	for _, m := range w.members() {
		w.consume(m.proc, w.newRequest(&c))
		if m.proc != nil && w.plan.Several {
			w.consumeLimited(m.proc, limitedName(0), 1, 0)
		}
	}
	if w.broken == nil {
		w.converge()
		w.checkEqual()
	}
}

// note adds the replicas' own counters to the coverage.
func (w *world) note() {
	for _, m := range w.members() {
		s := m.proc.rep.Stats(w.instant(m.proc))
		w.coverage.add(covReleased, s.Peers.Releases)
		w.coverage.add(covEvicted, s.Buckets.Evicted)
	}
}
