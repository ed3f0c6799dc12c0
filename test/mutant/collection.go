package mutant

// collection are bugs in how rows, runs and tombstones are dropped.
var collection = []Mutant{
	{
		Name:   "eagergc",
		Why:    "rows of others are collected by their age on this node's clock",
		Edits:  []Edit{{"internal/core/replication.(*State).collectable", "stableTime{s.recv.Vector(o).Stable, s.savedStable[o]}", "stableTime{now.Wall, now.Wall}"}},
		Breaks: []string{"I1", "I3", "I4"},
	},
	{
		Name:   "gdiff",
		Why:    "two nodes have different ideas of how long a row is kept",
		Edits:  []Edit{{"internal/core/replication.(*State).collectable", "stableTime{s.recv.Vector(o).Stable, s.savedStable[o]}", "stableTime{s.recv.Vector(o).Stable + s.opts.Idle.Milliseconds()/2, s.savedStable[o] + s.opts.Idle.Milliseconds()/2}"}},
		Breaks: []string{"I1", "I3", "I4"},
	},
	{
		Name:   "stampnow",
		Why:    "a page is stamped with the time it leaves, though its rows are of an earlier one and some members miss others",
		Edits:  []Edit{{"internal/core/replication.(*State).IdlePage", "page.Stable = s.own.stable", "page.Stable = now.Wall"}, {"internal/core/replication.(*State).sessionOf", "g.Close(upto, s.own.stable)", "g.Close(upto, tx.Now.Wall)"}},
		Breaks: []string{"I1", "I3", "I4"},
	},
	{
		Name:   "unackedstamp",
		Why:    "the stable time moves on although a member has not acknowledged a row",
		Edits:  []Edit{{"internal/core/replication.(*ownRun).advance", "stable = min(stable, w.ts+idle.Milliseconds()-1)", "_ = w"}},
		Breaks: []string{"I1", "I3", "I4"},
	},
	{
		Name:   "retirelive",
		Why:    "only members that are alive are waited for before a dead run's rows go",
		Edits:  []Edit{{"internal/core/replication.(*memberTable).otherMembers", "!t.former.has(n) {", "!t.former.has(n) && t.peers[n].state == PeerAlive {"}},
		Breaks: []string{"I1", "I3", "I4"},
	},
	{
		Name:   "retireunasked",
		Why:    "a dead run's rows go as soon as it is over, whoever misses some",
		Edits:  []Edit{{"internal/core/replication.(*State).runDue", " && s.acks.Agree(o, have, members, quiet)", " || len(members) < 0"}},
		Breaks: []string{"I1", "I3", "I4", "I13"},
	},
	{
		Name:   "sealforgotten",
		Why:    "an older run of a node is not ended when a newer one is heard of",
		Edits:  []Edit{{"internal/core/replication.(*runTable).learn", "t.supersede(u)", "_ = u"}},
		Breaks: []string{"I13"},
	},
	{
		Name: "sealregs",
		Why:  "the registers of a dead run go from the index with it",
		Edits: []Edit{
			{"internal/core/replication.(*State).purgeRuns", "case len(keys) > 0:", "case len(keys) > 0 && err != nil:"},
			{"internal/core/replication.(*State).purgeRun", "err != nil || len(keys) > 0", "err != nil && len(keys) > 0"},
		},
		Breaks: []string{"I3", "index"},
	},
	{
		Name:   "lateadmitted",
		Why:    "rows of a run that was collected are joined when they arrive late",
		Edits:  []Edit{{"internal/core/replication.(*State).mergePage", "if p.Collected || s.runs.isCollected(p.Run.Origin) {", "if p.Collected {"}},
		Breaks: []string{"I1", "I4", "I13"},
	},
	{
		Name:   "collectedforgotten",
		Why:    "that a run's rows may be dropped is not written down before the first of them is",
		Edits:  []Edit{{"internal/core/replication.(*State).takeCollectedRuns", "f.Batch.PutCollected(o)", "_ = o"}},
		Breaks: []string{"I1", "I3", "I4", "I13"},
		Seeds:  20000,
	},
	{
		Name:   "tombstoneearly",
		Why:    "a tombstone goes when it is old, though a member has yet to hear of the deletion",
		Edits:  []Edit{{"internal/core/register.(*Store).finishStep", " || s.awaitsMember(tx, &f, members)", ""}},
		Breaks: []string{"I3", "I6"},
		Seeds:  20000,
	},
	{
		Name:   "tombstoneyoung",
		Why:    "a tombstone goes as soon as everybody has it, and an old write undoes the deletion",
		Edits:  []Edit{{"internal/core/register.(*Store).outdated", "wall -= s.opts.Tombstones.Milliseconds()", "_ = wall"}},
		Breaks: []string{"I3", "I6"},
	},
	{
		Name:   "epochcollected",
		Why:    "a deleted counter's tombstone goes like any other, and with it the epoch it counts in",
		Edits:  []Edit{{"internal/feature/keyvalue.(*Store).mayDrop", "if reg.Meta == counterTombstone && reg.Deleted {", "if k.Name != \"\" {\nreturn true\n}\nif reg.Meta == counterTombstone && reg.Deleted {"}},
		Breaks: []string{"I3", "I4", "I6", "E6"},
		Seeds:  20000,
	},
	{
		Name:   "walkfixedpace",
		Why:    "the walk over claims has a fixed pace, so the store grows while events arrive faster",
		Edits:  []Edit{{"internal/core/register.(*Store).Collect", "w.owed < walkBatch", "w.owed >= 0"}},
		Breaks: []string{Failed},
		Test:   "internal/core/register.TestExpiredClaimsLeaveAsFastAsEventsArrive", Seeds: 1,
	},
	{
		Name:   "walkfollowsnew",
		Why:    "only the usual walk examines claims that sort by time, so it follows the new ones and leaves the expired ones",
		Edits:  []Edit{{"internal/core/register.(*Store).Add", "space.SortedByTime != nil", "false"}},
		Breaks: []string{Failed},
		Test:   "internal/core/register.TestClaimsThatSortByTimeLeaveSoonAfterTheirExpiry", Seeds: 1,
	},
}
