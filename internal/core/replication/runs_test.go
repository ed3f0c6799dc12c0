package replication

import (
	"slices"
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
)

func TestRunTransitions(t *testing.T) {
	const none = runStage(99)
	events := []runEvent{runEnds, peerCollectsRun, runBecomesDue, runLosesLastEntry, registerComesBack}
	next := map[runStage][]runStage{ // by event
		runLive:            {runSealed, none, none, none, none},
		runSealed:          {none, runCollectedByPeer, runCollected, none, none},
		runCollectedByPeer: {none, none, runCollected, none, none},
		runCollected:       {none, none, none, runPurged, none},
		runPurged:          {none, none, none, none, runCollected},
	}
	for stage, want := range next {
		for i, e := range events {
			u := knownRun{stage: stage}
			moved := u.on(e)
			if got := u.stage; moved != (want[i] != none) || moved && got != want[i] || !moved && got != stage {
				t.Errorf("stage %d, event %d: expected stage %d, got %d", stage, e, want[i], got)
			}
		}
	}
}

// newTestRuns is the table of node 1, whose present run is 10.
func newTestRuns(known map[crdt.Origin]antientropy.Vector) *runTable {
	runs := newRunTable(10)
	runs.vectors = antientropy.NewReceiver(known)
	runs.learn(crdt.Run{Origin: 10, Node: 1, Started: 100})
	return &runs
}

func TestANewerRunSealsTheOlder(t *testing.T) {
	for _, order := range [][]crdt.Run{
		{{Origin: 20, Node: 2, Started: 1}, {Origin: 21, Node: 2, Started: 2}},
		{{Origin: 21, Node: 2, Started: 2}, {Origin: 20, Node: 2, Started: 1}},
	} {
		runs := newTestRuns(map[crdt.Origin]antientropy.Vector{20: {Seq: 7}})
		for _, run := range order {
			runs.learn(run)
		}
		if runs.stage(20) != runSealed || runs.of(20).Final != 7 || runs.stage(21) != runLive {
			t.Errorf("learnt %v: got stages %d and %d, final %d", order, runs.stage(20), runs.stage(21), runs.of(20).Final)
		}
	}
}

func TestTheRunOfThisProcessIsNeverSealedHere(t *testing.T) {
	runs := newTestRuns(nil)
	runs.learn(crdt.Run{Origin: 11, Node: 1, Started: 200})
	runs.sealAll(1, 300)
	if runs.stage(10) != runLive || runs.stage(11) != runSealed {
		t.Errorf("expected a live run and a sealed one, got stages %d and %d", runs.stage(10), runs.stage(11))
	}
}

func TestAFlushTakesEachStageOnce(t *testing.T) {
	runs := newTestRuns(nil)
	runs.load(crdt.Run{Origin: 20, Node: 2, Started: 1, SealedAt: 5}, false)
	runs.noteIncomplete(20, 3)
	for range 2 {
		runs.collect(runs.all[20])
		runs.purge(20)
	}
	if want := []crdt.Origin{20}; !slices.Equal(runs.collected, want) || !slices.Equal(runs.purged, want) || runs.all[20].incomplete != 0 {
		t.Errorf("collected %v, emptied %v, partial %d", runs.collected, runs.purged, runs.all[20].incomplete)
	}
	if kept := runs.forget(5, func(crdt.Origin) bool { return false }); len(kept) != 0 || runs.all[20] == nil {
		t.Errorf("%v is forgotten too early", kept)
	}
	if gone := runs.forget(6, func(crdt.Origin) bool { return false }); len(gone) != 1 || runs.all[20] != nil {
		t.Errorf("expected run 20 to be forgotten, got %v", gone)
	}
}

func TestTheFirstRowWritesTheDescriptionOfItsRun(t *testing.T) {
	runs := newTestRuns(nil)
	if got := runs.takeDirty(false); len(got) != 0 {
		t.Errorf("%v is written without a row", got)
	}
	if got := runs.takeDirty(true); len(got) != 1 || len(runs.dirty) != 0 {
		t.Errorf("expected the own run once, got %v", got)
	}
}
