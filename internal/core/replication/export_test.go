package replication

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/storage"
)

// The tests that run whole replicas are in an external package. This file gives them the private state that they check.

const MaxNewRunsPushed, RunWindow = maxNewRunsPushed, runWindow

func (s *State) SpareBytes() int { return s.opts.SpareBytes }

func (s *State) SpareBatch() *storage.Batch           { return s.spareBatch }
func (s *State) LoadRun(run crdt.Run, collected bool) { s.runs.load(run, collected) }

func (s *State) PurgeRuns(now crdt.Instant, runs map[crdt.Origin]bool) error {
	return s.purgeRuns(now, runs)
}

func (c Census) Admits(isCaughtUp, mayBeAhead func(*MemberInfo) bool) bool {
	return c.admits(isCaughtUp, mayBeAhead)
}
