package mutant

// onDisk are bugs in what reaches the disk together and when, which the crash
// tests have to catch on the real store.
var onDisk = []Mutant{
	{
		Name:   "nofsync",
		Why:    "a commit that was asked to sync does not",
		Edits:  []Edit{{"storage.(*pebbleEngine).Apply", "opts = pebble.Sync", "opts = pebble.NoSync"}},
		Breaks: []string{"I4", "I10"},
		Test:   "test/crash.TestCrashAtEachFlushBoundary", Seeds: 5,
	},
	{
		Name:   "emptynosync",
		Why:    "an empty commit, which is to make the earlier ones durable, does nothing",
		Edits:  []Edit{{"storage.(*pebbleEngine).Apply", "e.db.LogData(nil, opts)", "nil"}},
		Breaks: []string{"I4", "I10"},
		Test:   "test/crash.TestCrashAtEachFlushBoundary", Seeds: 5,
	},
	{
		Name:   "stalelogs",
		Why:    "a start replays the logs of a store that was closed cleanly, as the releases up to 0.4.0 did",
		Edits:  []Edit{{"storage.(*migration).complete", "e.guard == loggedJournalSchema || e.self == nil && !migrated && len(m.entries) > 0", "!migrated && len(m.entries) > 0"}},
		Breaks: []string{Failed},
		Test:   "storage.TestJournalsOfEarlierReleasesAreMigrated", Seeds: 1,
	},
	{
		Name:   "stalejournal",
		Why:    "a clean stop leaves its journal, which the next start replays over newer data",
		Edits:  []Edit{{"storage.(*bufferedEngine).drainAll", "e.out.deleteJournal(0, next)", "e.out.deleteJournal(next/2, next)"}},
		Breaks: []string{Failed},
		Test:   "storage.TestCleanRestartKeepsEveryCommit", Seeds: 1,
	},
	{
		Name:   "crashuncharged",
		Why:    "a start does not charge what the last run may have admitted under its mark, on the real store",
		Edits:  []Edit{{"internal/core/bucket.(*Table).ChargeMarks", "if hw.Mark > flushed {", "if hw.Mark > flushed && flushed > hw.Mark {"}},
		Breaks: []string{"I10"},
		Test:   "test/crash.TestCrashAtRandomPoints", Seeds: 100,
	},
	{
		Name:   "chargedtwice",
		Why:    "a start charges the marks and leaves them to be charged again after a crash",
		Edits:  []Edit{{"internal/core/replication.(*State).Recover", "err := s.buckets.Flusher.DeleteMarks(f.Cells, f.Batch)", "var err error"}, {"internal/core/bucket.(*capture).raiseMark", "k.batch.DeleteHighWater(key)", "_ = key"}},
		Breaks: []string{"I10"},
		Test:   "test/crash.TestCrashWhileRecovering", Seeds: 3,
	},
	{
		Name:   "vectorapart",
		Why:    "the vectors are written in a batch of their own, before the rows they speak of",
		Edits:  []Edit{{"internal/core/replication.(*State).assemble", "f.Batch.PutVector(o, storage.Vector{Seq: v.Seq, Stable: v.Stable})", "first := storage.NewBatch()\nfirst.PutVector(o, storage.Vector{Seq: v.Seq, Stable: v.Stable})\n_ = s.node.Store.Commit(first, true)"}},
		Breaks: []string{"I2", "I4", "I5"},
		Test:   "test/crash.TestCrashAtEachFlushBoundary", Seeds: 5,
	},
	{
		Name:   "sealedrunreused",
		Why:    "a process that starts again goes on under the run that the disk names",
		Edits:  []Edit{{"internal/feature/replica.Open", "r := assemble(&o, now)", "runs, _ := o.Store.Runs()\nfor run, d := range runs {\nif d.Node == o.Node {\no.Run = run\n}\n}\nr := assemble(&o, now)"}},
		Breaks: []string{"I1", "I4", "I5"},
		Test:   "test/crash.TestCrashAtEachFlushBoundary", Seeds: 5,
	},
	{
		Name:   "revertforgets",
		Why:    "what a refused flush took is not put back, on the real store",
		Edits:  []Edit{{"internal/core/bucket.(*Flusher).revertShard", "fl.cells.markDirtyLocked(sh, c)", "_ = c"}},
		Breaks: []string{"I2", "I3", "I4", "I10"},
		Test:   "test/crash.TestStoreThatRefusesWrites", Seeds: 5,
	},
}
