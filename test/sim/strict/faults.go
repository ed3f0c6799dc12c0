package strict

import (
	"errors"
	"slices"

	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/sim/link"
)

const maxMachines = 5

// crash ends a process with its calls.
func (w *world) crash(m *machine) {
	w.Crash(m)
	w.calls = slices.DeleteFunc(w.calls, func(c *call) bool { return c.at == m })
	w.gathers = slices.DeleteFunc(w.gathers, func(g *gather) bool {
		if g.at == m {
			g.stop()
		}
		return g.at == m
	})
}

// revive resumes a machine, whose monotonic clock may have stood still, or starts it again.
func (w *world) revive(m *machine) {
	switch {
	case m.Suspended:
		w.Resume(m, pick(w, false, true))
	case m.Replica == nil && !slices.Contains(w.gone, m.ID):
		w.start(m)
	}
}

func (w *world) backUp(m *machine) { m.Backup = m.Disk.Clone() }

// restore starts a machine on its backup, or a second machine on a copy of its disk.
func (w *world) restore(m *machine) {
	if m.Backup != nil {
		w.crash(m)
		w.Note(m, "restored backup")
		m.Disk, m.Copied = m.Backup.Clone(), true
		return
	}
	// A copy of a node without rights cannot be distinguished from the node.
	has, err := replica.HasRights(m.Node.Store, m.ID)
	w.Must(err)
	if has && len(w.Machines) < maxMachines {
		w.Note(m, "copied disk")
		twin := w.newMachine()
		twin.ID = m.ID
		twin.Name = m.Name
		twin.Disk = m.Disk.Clone()
		twin.Copied = true
	}
}

// join starts a new member with the state of m.
func (w *world) join(m *machine) {
	if len(w.Machines) == maxMachines {
		return
	}
	n := w.newMachine()
	w.LoadFrom(n, m)
	w.start(n)
	w.Note(n, "new member")
	if slices.ContainsFunc(w.Running(), func(o *machine) bool { return o.Side != n.Side }) {
		w.Seen["empty node that starts during a partition"]++
	}
}

// remove lets some other member leave, or forgets it after its processes have ended.
func (w *world) remove(m *machine) {
	o := pick(w, w.Machines...)
	if o.ID == m.ID || w.OneIn(2) {
		return
	}
	leaves := m.Reaches(o) && w.OneIn(2)
	if !leaves && !m.Rights.MayForget(w.Instant(m), o.ID) {
		return
	}
	if leaves {
		w.Note(o, "member leaves")
		w.leaveRoster(true, pick(w, 0, 1, 2, 8), o)
		w.handOver(o, true)
		_, err := o.Peers.Leave(w.Instant(o))
		w.Must(err)
		w.Flush(o)
		w.Pull(m, o, link.AllPages)
	}
	for _, twin := range w.Machines {
		if twin.ID == o.ID && twin.Replica != nil {
			w.crash(twin)
		}
	}
	w.gone = append(w.gone, o.ID)
	w.abandonHolds(o.ID)
	if leaves {
		return
	}
	w.Note(o, "forgotten member")
	if _, err := m.Peers.Forget(w.Instant(m), o.ID); !errors.Is(err, errkind.NotFound) {
		w.Must(err)
	}
}

// switchPolicy makes a budget eventual or strict, or deletes it.
func (w *world) switchPolicy(m *machine) {
	w.Note(m, "changed policy")
	p := w.policiesOf(switchAgent)[0]
	if p.Mode = pick(w, ratelimit.ModeStrict, ratelimit.ModeStrict, ratelimit.ModeEventual, ""); p.Mode != "" {
		w.put(m, p)
	} else if _, err := m.Config.DeletePolicy(w.Instant(m), tenant, p.Name, nil); !errors.Is(err, errkind.NotFound) {
		w.Must(err)
	}
}
