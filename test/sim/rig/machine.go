package rig

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/sim/link"
)

// Machine has a disk, clocks and, unless it is down, a process.
type Machine struct {
	Name   string
	ID     crdt.NodeID     // two machines have the same one if a disk was copied
	Disk   *storage.Memory // nil = lost
	Backup *storage.Memory
	Copied bool  // the disk is not the one that the node has marked as its own
	Offset int64 // of the wall clock, ms
	Side   int   // of a partition
	// Trusted, unless it is nil, takes the place of the machine's own clocks.
	Trusted func() crdt.Instant

	*replica.Replica
	Run         crdt.Origin
	Suspended   bool
	Flushing    *replication.Flush
	booted      int64 // the true time at which the monotonic clock was 0
	suspendedAt int64
}

// Sender passes the pages of a machine on to its peers.
type Sender func(from *Machine, pages []*antientropy.Page)

func (m *Machine) String() string { return fmt.Sprintf("%s (run %d)", m.Name, m.Run) }

// Runs reports whether the machine has a process that gets time.
func (m *Machine) Runs() bool { return m.Replica != nil && !m.Suspended }

// Reaches reports whether the machine can exchange messages with that of another node.
func (m *Machine) Reaches(o *Machine) bool {
	return m.Runs() && o.Runs() && m.Side == o.Side && m.ID != o.ID
}

// AddMachine returns a new machine with an empty disk and no process.
func (w *World) AddMachine(name string, id crdt.NodeID) *Machine {
	m := &Machine{Name: name, ID: id, Disk: storage.NewMemory()}
	w.Machines = append(w.Machines, m)
	return m
}

// Running returns the machines that run.
func (w *World) Running() []*Machine {
	return slices.DeleteFunc(slices.Clone(w.Machines), func(m *Machine) bool { return !m.Runs() })
}

// Instant returns the clocks of a machine.
func (w *World) Instant(m *Machine) crdt.Instant {
	if m.Trusted != nil {
		return m.Trusted()
	}
	return crdt.Instant{Wall: Epoch + w.Now + m.Offset, Mono: 1 + (w.Now-m.booted)*int64(time.Millisecond)}
}

// OpenDisk returns the store on the disk of a machine.
func (w *World) OpenDisk(m *Machine) *storage.Store {
	store, err := storage.New(m.Disk)
	w.Must(err)
	return store
}

// Start starts a process with a new run on o.Store. It fills in the identity of the machine.
func (w *World) Start(m *Machine, o replica.Options) {
	w.runs++
	m.Run = crdt.Origin(w.runs)
	m.booted = w.Now
	o.Cluster = "sim"
	o.Node = m.ID
	o.Name = m.Name
	o.Run = m.Run
	o.Seed = 1
	o.Shards = 1
	var err error
	m.Replica, err = replica.Open(o, w.Instant(m))
	w.Must(err)
	w.Logf("%v starts", m)
}

// LoadFrom gives a new machine the state of a donor, and its side of a partition.
func (w *World) LoadFrom(m, donor *Machine) {
	var snapshot bytes.Buffer
	w.Must(donor.Peers.WriteSnapshot(&snapshot))
	w.Must(storage.Import(w.OpenDisk(m), donor.ID, &snapshot, nil))
	m.Side = donor.Side
}

// FlushHalf begins a flush, or ends the one under way.
func (w *World) FlushHalf(m *Machine) {
	f := m.Flushing
	if f == nil {
		m.Flushing = m.Peers.BeginFlush(w.Instant(m))
		if m.Flushing.PushEarly && w.Send != nil {
			w.Send(m, m.Flushing.Pages)
		}
		return
	}
	w.Must(m.Node.Store.Commit(f.Batch, true))
	m.Peers.EndFlush(f, w.Instant(m), nil)
	m.Flushing = nil
	if !f.PushEarly && w.Send != nil {
		w.Send(m, f.Pages)
	}
}

// Flush makes all changes durable.
func (w *World) Flush(m *Machine) {
	if m.Flushing != nil {
		w.FlushHalf(m)
	}
	w.FlushHalf(m)
	w.FlushHalf(m)
}

// Pull merges up to a number of pages of another machine. Package sim checks which pages a replica rejects.
func (w *World) Pull(m, from *Machine, pages int) {
	if !m.Reaches(from) {
		return
	}
	err := link.Pull(link.End{Replica: m.Peers, Now: w.Instant(m)}, link.End{Replica: from.Peers, Now: w.Instant(from)}, pages)
	w.Logf("%v pulls from %v: %v", m, from, err)
}

// PullAny pulls from some machine, and may lose the end of the answer.
func (w *World) PullAny(m *Machine) {
	w.Pull(m, Pick(w, w.Machines...), Pick(w, 1, 2, link.AllPages, link.AllPages))
}

// PullAll pulls everything from each machine in reach.
func (w *World) PullAll(m *Machine) {
	for _, from := range w.Machines {
		w.Pull(m, from, link.AllPages)
	}
}
