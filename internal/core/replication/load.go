package replication

import (
	"cmp"
	"fmt"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// This file restores the state of replication when a process starts.
//
// A process never continues an earlier run, because peers may have changes of that run which a
// crash has lost here; runs.go has an example. So Load begins a new run, and that seals the earlier
// runs of this node.

// Load loads the runs and vectors on disk. It begins the run of this process, which seals the
// earlier ones of this node.
func (s *State) Load(tx commit.Tx) error {
	vectors, err := s.node.Store.Vectors()
	if err != nil {
		return err
	}
	known := make(map[crdt.Origin]antientropy.Vector, len(vectors))
	for o, v := range vectors {
		known[o] = antientropy.Vector{Seq: v.Seq, Stable: v.Stable}
		s.durableVV[o] = v.Seq
		s.savedStable[o] = v.Stable
		s.ranUntil = max(s.ranUntil, v.Stable)
	}
	s.recv = antientropy.NewReceiver(known)
	s.runs.vectors = s.recv
	runs, err := s.node.Store.Runs()
	if err != nil {
		return err
	}
	collected, err := s.node.Store.Collected()
	if err != nil {
		return err
	}
	if s.importOpen, err = storage.ImportUnfinished(s.node.Store); err != nil {
		return err
	}
	for o, run := range runs {
		_, isCollected := collected[o]
		// A run is collected if it has ended, and this node has begun to delete its rows.
		s.runs.load(run, isCollected)
		s.runs.all[o].learned = s.startMono
		s.node.Clock.Observe(run.Started, tx.Now.Wall)
	}
	run, err := s.beginRun(tx)
	if err != nil {
		return err
	}
	s.learnRun(tx, run)
	// The store may lack what was deleted up to now, even if this node has not proven the present
	// time: it may just have imported the state of a peer that has. See noteDeletionTime.
	s.latestFlush = crdt.Instant{Wall: tx.Now.Wall, Mono: tx.Now.Mono}
	for _, o := range sortedKeys(s.runs.all) {
		run := s.runs.all[o]
		if run.Node != s.self {
			s.peerFromDisk(tx, run.Run)
		} else if stable := vectors[o].Stable; stable > s.latestFlush.Wall {
			// The stable time is shortly before that earlier run's last flush, so the node may have
			// deleted data by that time. If the clock has gone back since, latestFlush shows it,
			// and a consistency check does not take that data for lost; see clockWentBack.
			s.latestFlush = crdt.Instant{Wall: stable, Mono: tx.Now.Mono}
		}
		if err := s.loadIncomplete(tx, run); err != nil {
			return err
		}
	}
	return s.loadDonor(tx)
}

// loadDonor makes a peer of the donor. Collection waits for the donor, even if this node has not
// heard from it since.
func (s *State) loadDonor(tx commit.Tx) error {
	donor, found, err := s.node.Store.Donor()
	if err == nil && found && donor != s.self && s.peers[donor] == nil {
		s.peerFromDisk(tx, crdt.Run{Node: donor})
	}
	return err
}

// beginRun begins this run with a start later than that of all earlier runs of this node, even if
// the clock went back: peers take the run that started last for the live one. Peers may know an
// earlier run that is missing in this store, since it ended before its first flush did.
func (s *State) beginRun(tx commit.Tx) (crdt.Run, error) {
	last, _, err := s.node.Store.CurrentRun()
	if err != nil {
		return crdt.Run{}, err
	}
	s.ranUntil = max(s.ranUntil, last.Started.WallMS())
	floor := last.Started
	// This register exists if the node has left the cluster. The members refuse only the runs that
	// started after it was written, so this run must start later, even if the clock went back.
	own, _, err := s.node.Store.Register(memberKey(s.self).Encode())
	if err != nil {
		return crdt.Run{}, err
	}
	floor = max(floor, own.Version)
	for _, run := range s.runs.all {
		if run.Node == s.self {
			floor = max(floor, run.Started)
		}
	}
	run := crdt.Run{Origin: s.node.Run, Node: s.self, Name: s.opts.Name, Started: s.node.Clock.NowAfter(tx.Now.Wall, floor)}
	b := storage.NewBatch()
	b.PutCurrentRun(run)
	if err := cmp.Or(s.beginReceipts(tx, b), s.regs.ResumeTimers(last.Origin, b)); err != nil {
		return crdt.Run{}, err
	}
	return run, s.node.Store.Commit(b, true)
}

// loadIncomplete sets run.incomplete to the last stored seq beyond the run's vector. Such changes
// exist if only the first messages of a series have arrived, because only the last one moves the
// vector. This node does not acknowledge the run until the vector covers them.
func (s *State) loadIncomplete(_ commit.Tx, run *knownRun) error {
	return s.node.Store.Index(run.Origin, s.recv.Vector(run.Origin).Seq, func(seq uint64, _ crdt.Kind, _ string) bool {
		run.incomplete = seq
		return true
	})
}

// Recover charges what the last run may have admitted without storing it. Under a limit with
// reserve durability, a run stores a mark ahead of its consumption, and admits only up to that
// mark. If the mark is 15 and the stored row has 10 tokens, up to 5 more were admitted, and Recover
// charges these 5 to the new run.
//
// The charges and the deletion of the marks are one flush, which Recover commits, so a further
// crash neither loses nor repeats a charge.
func (s *State) Recover(now crdt.Instant) error {
	tx := s.node.Begin(now)
	last := s.lastRun(tx)
	tx.End()
	if found, err := s.buckets.ChargeMarks(now, last); err != nil || !found {
		return err
	}
	f := s.BeginFlush(now)
	err := s.buckets.Flusher.DeleteMarks(f.Cells, f.Batch)
	if err == nil {
		err = s.node.Store.Commit(f.Batch, true)
	}
	s.EndFlush(f, now, err)
	if err != nil {
		return fmt.Errorf("charge reserve marks: %w", err)
	}
	return nil
}

// lastRun returns the run that wrote the reserve marks, which is the last stored run of this node
// before the present one. A process that ended before it had charged the marks wrote no rows, so
// the store does not list its run.
func (s *State) lastRun(commit.Tx) crdt.Origin {
	var last crdt.Run
	for _, run := range s.runs.all {
		if run.Node == s.self && run.Origin != s.node.Run && run.Started >= last.Started {
			last = run.Run
		}
	}
	return last.Origin
}
