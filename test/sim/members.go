package sim

import (
	"errors"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/platform/errkind"
)

func memberKey(n crdt.NodeID) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpaceMember, Name: n.String()}
}

func (w *world) opGossip(m *machine, _ *Op, _ *chance) { w.gossip(m) }

// gossip reports to a process which of its peers appear alive.
func (w *world) gossip(m *machine) {
	p := m.proc
	var list []replication.PeerStatus
	reached := w.reached(m)
	w.reportMembers(p, reached)
	for i, o := range w.machines {
		known, listed := p.listed[i]
		if o == m || !listed || known.node == m.disk.node {
			continue
		}
		s := replication.PeerStatus{Node: known.node, Name: o.name, State: replication.PeerFailed}
		switch {
		case !reached[i] || o.disk == nil || known.node != o.disk.node:
		case o.proc == nil && o.stoppedCleanly:
			s.State = replication.PeerLeft
		case o.proc != nil && !o.paused(w.now) && !w.cut[o.id][m.id] && !w.cut[m.id][o.id]:
			s.State, s.Run = replication.PeerAlive, w.ledger.runs[o.proc.run].origin
		}
		if have := p.peers[known.node]; s.State == replication.PeerFailed && have != nil && have.state == replication.PeerLeft {
			s.State = replication.PeerLeft // a member that has left does not fail
		}
		list = append(list, s)
	}
	if w.lostDurable {
		list = oncePerNode(list)
	}
	p.rep.Peers.SetPeers(w.instant(p), list)
	p.watch(w.now, list)
}

// oncePerNode reduces a member list to one entry per node ID, as nodes do if a copied disk has given an ID two names. It
// keeps every live process; of an ID without one, it prefers a failed member to one that left.
func oncePerNode(list []replication.PeerStatus) (kept []replication.PeerStatus) {
	for i, s := range list {
		if s.State == replication.PeerAlive || !slices.ContainsFunc(list, func(o replication.PeerStatus) bool {
			return o.Node == s.Node && o.State < s.State
		}) && !slices.ContainsFunc(list[:i], func(o replication.PeerStatus) bool { return o.Node == s.Node && o.State == s.State }) {
			kept = append(kept, s)
		}
	}
	return kept
}

// listing is gossip's entry for a machine: its name and its last node ID.
type listing struct {
	node  crdt.NodeID
	disks uint64 // the machine's disks until then
}

// reportMembers adds the member lists of reachable machines to that of a process. Gossip forwards whole lists, so they
// include unreachable machines.
func (w *world) reportMembers(p *process, reached []bool) {
	note := func(i int, l listing) {
		if have, listed := p.listed[i]; !listed || have.disks < l.disks {
			p.listed[i] = l
		}
	}
	for i, o := range w.machines {
		if !reached[i] {
			continue
		}
		if o.disk != nil && o.disk.used {
			note(i, listing{o.disk.node, o.disks})
		}
		if o.proc != nil {
			for j, l := range o.proc.listed {
				note(j, l)
			}
		}
	}
}

// keepGossiping repeats gossip, so that membership changes reach every reachable node well within the lifetime of a
// message.
func (w *world) keepGossiping(p *process) {
	w.after(w.plan.messageLife().Milliseconds()/4, p, func(w *world, p *process) {
		w.gossip(p.m)
		w.keepGossiping(p)
	})
}

// reached returns the machines whose gossip reaches m, directly or through others.
func (w *world) reached(m *machine) []bool {
	seen := make([]bool, len(w.machines))
	seen[m.id] = true
	for again := true; again; {
		again = false
		for a := range w.machines {
			for b := range w.machines {
				open := seen[b] && !seen[a] && !w.cut[a][b] && w.machines[b].proc != nil
				if open {
					seen[a], again = true, true
				}
			}
		}
	}
	return seen
}

// opLeave makes a machine leave permanently.
func (w *world) opLeave(m *machine, _ *Op, c *chance) {
	if w.present() < 2 || m.full || m.stalled(w.now) { // no node can store its departure
		return
	}
	p := m.proc
	wait, err := p.rep.Peers.Leave(w.instant(p))
	if w.failed(p, "leave", err) {
		return
	}
	w.coverage.hit(covLeave)
	w.logf("%s leaves", m.name)
	w.wrote(p, memberKey(p.node), wait)
	if w.twin(m) != nil {
		// A copy of the disk continues under an ID that has left: nodes that have collected its runs ignore its rows.
		w.forgotLiveNode = true
		w.ledger.disown(p.node)
	}
	w.stop(m, c)
	if m.proc != nil {
		return
	}
	m.gone, m.left, w.lostDurable = true, true, true
	w.lost = append(w.lost, m.disk.node) // in case no peer received its departure
}

// opReturn restarts a machine that has left permanently: on its disk, which records the departure, or on a backup, so
// that only the peers know. Until the node finds out, its consumption counts on some nodes only.
func (w *world) opReturn(_ *machine, _ *Op, c *chance) {
	i := slices.IndexFunc(w.machines, func(m *machine) bool { return m.left })
	if i < 0 {
		return
	}
	m := w.machines[i]
	m.left = false
	if w.twin(m) != nil {
		return
	}
	w.coverage.hit(covReturned)
	w.logf("%s, which has left, is started again", m.name)
	if m.backup != nil && c.permille(500) {
		m.disk, m.owed = m.backup.clone(), nil
	}
	m.gone, m.disk.away, m.disk.know.lossy = false, true, true
	// No node has waited for it: rows that it had not handed over count only where they arrive before their run is
	// collected.
	w.ledger.disown(m.disk.node)
	w.startLater(m, c)
}

// present counts the machines that belong to the cluster.
func (w *world) present() (n int) {
	for _, m := range w.machines {
		if m.disk != nil && !m.gone && !m.cloned {
			n++
		}
	}
	return n
}

// opForget makes the operator forget the node of a lost disk. Sometimes the machine was only unreachable.
func (w *world) opForget(m *machine, op *Op, c *chance) {
	o := w.machines[op.P]
	mistake := o != m && o.disk != nil && !o.gone && w.twin(o) == nil && (o.proc == nil || w.cut[o.id][m.id])
	switch {
	case mistake && w.present() > 2 && c.permille(300):
		if w.forget(m.proc, o.disk.node) {
			w.coverage.hit(covMistaken)
			w.lostDurable, w.forgotLiveNode = true, true
			w.lost = append(w.lost, o.disk.node)
			w.ledger.disown(o.disk.node)
		}
	case len(w.lost) > 0:
		w.forget(m.proc, w.lost[c.below(len(w.lost))])
	}
}

func (w *world) forget(p *process, n crdt.NodeID) (known bool) {
	wait, err := p.rep.Peers.Forget(w.instant(p), n)
	if errors.Is(err, errkind.NotFound) || errors.Is(err, replication.ErrSelf) || w.failed(p, "forget", err) {
		return false
	}
	w.coverage.hit(covForgotten)
	w.logf("%s is told to forget %s", p.m.name, w.nodeName(n))
	w.waitForNone(p)
	w.wrote(p, memberKey(n), wait)
	return true
}

// waitForNone marks as lossy the machines that a process does not know when it forgets other members. They bootstrapped
// from one of those while the process could not reach them. The process does not wait for them, so it may collect rows
// that they lack, and runs of which they have rows that it lacks. The runbook therefore says to use a node that lists
// all live members.
func (w *world) waitForNone(p *process) {
	known := make(map[crdt.NodeID]bool)
	for _, m := range p.rep.Peers.Members(w.instant(p)) {
		known[m.Node] = true
	}
	for _, m := range w.machines {
		if m.disk == nil || m.disk.empty || m.gone || known[m.disk.node] {
			continue
		}
		m.mayMiss()
		p.m.mayMiss()
	}
}

// noteUnstoredMembers marks as lossy a member and a process that has lost its record, because the member joined while
// the disk of the previous process accepted no writes. Until they meet again, the process collects rows without waiting
// for that member.
func (w *world) noteUnstoredMembers(p *process) {
	if p.m.owed == nil {
		return
	}
	known := p.rep.Peers.Members(w.instant(p))
	for _, m := range w.machines {
		is := func(o replication.MemberInfo) bool { return m.disk != nil && o.Node == m.disk.node }
		if slices.ContainsFunc(p.m.owed.members, is) && !slices.ContainsFunc(known, is) {
			m.mayMiss()
			p.m.mayMiss()
		}
	}
}

// stopForgotten handles a peer's report that this node was forgotten: the operator wipes the disk.
func (w *world) stopForgotten(p *process) {
	w.coverage.hit(covOutcast)
	w.logf("%s is told that it does not belong", p.m.name)
	w.startAsNewNode(p.m)
}

// startAsNewNode moves the data of a machine aside, so that it starts as a new node.
func (w *world) startAsNewNode(m *machine) {
	c := chance(w.id('o', uint64(m.id), m.starts))
	m.failAt = 0
	w.loseDisk(m)
	w.startLater(m, &c)
}

// knowsFormerMember reports whether a process has learned that a member left permanently or was forgotten.
func (w *world) knowsFormerMember(p *process, n crdt.NodeID) bool {
	k, known := w.ledger.regs.keyOf[memberKey(n).Encode()]
	return known && p.regs.get(k) > 0
}

// forgotten reports whether an operator ever declared a node lost.
func (w *world) forgotten(n crdt.NodeID) bool {
	k, known := w.ledger.regs.keyOf[memberKey(n).Encode()]
	return known && len(w.ledger.regs.values[k]) > 0
}
