package mutant

// collection are bugs in how rows, runs and tombstones are dropped.
var collection = []Mutant{
	{
		Name:   "eagergc",
		Why:    "rows of others are collected by their age on this node's clock",
		Edits:  []Edit{{"node/replica.(*replication).collectable", "stableTime{rep.recv.Vector(o).Stable, rep.savedStable[o]}", "stableTime{now.Wall, now.Wall}"}},
		Breaks: []string{"I1", "I3", "I4"},
	},
	{
		Name:   "gdiff",
		Why:    "two nodes have different ideas of how long a row is kept",
		Edits:  []Edit{{"node/replica.(*replication).collectable", "stableTime{rep.recv.Vector(o).Stable, rep.savedStable[o]}", "stableTime{rep.recv.Vector(o).Stable + rep.opts.Idle.Milliseconds()/2, rep.savedStable[o] + rep.opts.Idle.Milliseconds()/2}"}},
		Breaks: []string{"I1", "I3", "I4"},
	},
	{
		Name:   "stampnow",
		Why:    "a page is stamped with the time it leaves, though its rows are of an earlier one and some members miss others",
		Edits:  []Edit{{"node/replica.(*replication).IdlePage", "rep.own.pushed, rep.own.stable, true", "rep.own.pushed, now.Wall, true"}, {"node/replica.(*replication).sessionOf", "g.Close(upto, rep.own.stable)", "g.Close(upto, now.Wall)"}},
		Breaks: []string{"I1", "I3", "I4"},
	},
	{
		Name:   "unackedstamp",
		Why:    "the stable time moves on although a member has not acknowledged a row",
		Edits:  []Edit{{"node/replica.(*ownRun).advance", "stable = min(stable, w.ts+idle.Milliseconds()-1)", "_ = w"}},
		Breaks: []string{"I1", "I3", "I4"},
	},
	{
		Name:   "retirelive",
		Why:    "only members that are alive are waited for before a dead run's rows go",
		Edits:  []Edit{{"node/replica.(*memberTable).otherMembers", "!t.former.has(n) {", "!t.former.has(n) && t.peers[n].state == PeerAlive {"}},
		Breaks: []string{"I1", "I3", "I4"},
	},
	{
		Name:   "retireunasked",
		Why:    "a dead run's rows go as soon as it is over, whoever misses some",
		Edits:  []Edit{{"node/replica.(*replication).runDue", " && rep.acks.Agree(o, have, members, quiet)", " || len(members) < 0"}},
		Breaks: []string{"I1", "I3", "I4", "I13"},
	},
	{
		Name:   "sealforgotten",
		Why:    "an older run of a node is not ended when a newer one is heard of",
		Edits:  []Edit{{"node/replica.(*runTable).learn", "t.supersede(u)", "_ = u"}},
		Breaks: []string{"I13"},
	},
	{
		Name: "sealregs",
		Why:  "the registers of a dead run go from the index with it",
		Edits: []Edit{
			{"node/replica.(*garbageCollector).purgeRuns", "case len(keys) > 0:", "case len(keys) > 0 && err != nil:"},
			{"node/replica.(*garbageCollector).purgeRun", "err != nil || len(keys) > 0", "err != nil && len(keys) > 0"},
		},
		Breaks: []string{"I3", "index"},
	},
	{
		Name:   "lateadmitted",
		Why:    "rows of a run that was collected are joined when they arrive late",
		Edits:  []Edit{{"node/replica.(*Replica).mergePage", "if p.Collected || r.runs.isCollected(p.Run.Origin) {", "if p.Collected {"}},
		Breaks: []string{"I1", "I4", "I13"},
	},
	{
		Name:   "collectedforgotten",
		Why:    "that a run's rows may be dropped is not written down before the first of them is",
		Edits:  []Edit{{"node/replica.(*replication).takeCollectedRuns", "f.Batch.PutCollected(o)", "_ = o"}},
		Breaks: []string{"I1", "I3", "I4", "I13"},
		Seeds:  20000,
	},
	{
		Name:   "tombstoneearly",
		Why:    "a tombstone goes when it is old, though a member has yet to hear of the deletion",
		Edits:  []Edit{{"node/replica.(*garbageCollector).dropOutdated", "gc.members.acks.Min(f.reg.Origin, members) >= f.reg.Seq", "len(members) >= 0"}},
		Breaks: []string{"I3", "I6"},
		Seeds:  20000,
	},
	{
		Name:   "tombstoneyoung",
		Why:    "a tombstone goes as soon as everybody has it, and an old write undoes the deletion",
		Edits:  []Edit{{"node/replica.(*registerStore).expired", "now.Wall - s.opts.Tombstones.Milliseconds()", "now.Wall"}},
		Breaks: []string{"I3", "I6"},
	},
	{
		Name:   "epochcollected",
		Why:    "a deleted counter's tombstone goes like any other, and with it the epoch it counts in",
		Edits:  []Edit{{"node/replica.(*garbageCollector).dropOutdated", "if gc.values.isEpoch(f.key, f.reg) || gc.claims.decides(now, f.key) {", "if gc.claims.decides(now, f.key) {"}},
		Breaks: []string{"I3", "I4", "I6", "E6"},
		Seeds:  20000,
	},
	{
		Name:   "walkfixedpace",
		Why:    "the walk over claims has a fixed pace, so the store grows while events arrive faster",
		Edits:  []Edit{{"node/replica.(*garbageCollector).CollectRegisters", "w.owed > 0 || gc.dropped-droppedBefore > muchGarbage", "droppedBefore < 0"}},
		Breaks: []string{Failed},
		Test:   "node/replica.TestExpiredClaimsLeaveAsFastAsEventsArrive", Seeds: 1,
	},
}
