package mutant

// flushing are bugs on the way from memory to disk and to the peers.
var flushing = []Mutant{
	{
		Name:   "nobirth",
		Why:    "a row that the peers may have collected is continued instead of begun anew",
		Edits:  []Edit{{"internal/core/bucket.(*Cells).writeOwnRow", "Outdated(k.stamp.Stable, row, cs.rowLife(c)) ||", ""}},
		Breaks: []string{"I4"},
	},
	{
		Name:   "birthbyclock",
		Why:    "a new generation begins when the old row is idle by the clock, whoever has yet to hear of it",
		Edits:  []Edit{{"internal/core/bucket.(*Cells).writeOwnRow", "Outdated(k.stamp.Stable, row, cs.rowLife(c)) ||", "Outdated(k.now.Wall, row, cs.rowLife(c)) ||"}},
		Breaks: []string{"I3", "I4"},
	},
	{
		Name:   "mergenotflushed",
		Why:    "a row of a peer is folded into memory and never marked for the disk, while its vector is",
		Edits:  []Edit{{"internal/core/bucket.(*Table).Join", "t.node.RequestFull()\n\t\treturn true", "t.node.RequestFull()\nreturn false"}},
		Breaks: []string{"I1", "I2", "I4"},
	},
	{
		Name:   "revertlost",
		Why:    "what a refused flush took is not put back",
		Edits:  []Edit{{"internal/core/bucket.(*Flusher).revertShard", "fl.cells.markDirtyLocked(sh, c)", "_ = c"}},
		Breaks: []string{"I1", "I2", "I4"},
	},
	{
		Name:   "resendlost",
		Why:    "rows of pages that never left, since their flush was refused, are left out of the next ones",
		Edits:  []Edit{{"internal/core/bucket.(*Flusher).revertShard", "c.resend = true", "c.resend = false"}},
		Breaks: []string{Failed},
		Test:   "internal/core/replication.TestTheNextPagesHaveTheRowsOfARefusedFlush", Seeds: 1,
	},
	{
		Name:   "revertindex",
		Why:    "a refused flush forgets where the index on disk still lists a row",
		Edits:  []Edit{{"internal/core/bucket.(*Flusher).revertShard", "s.disk = m.disk", "_ = s"}},
		Breaks: []string{"I2", "I3", "I5", "index"},
	},
	{
		Name:   "evictdirty",
		Why:    "a cell is put out of memory although it waits for a flush",
		Edits:  []Edit{{"internal/core/bucket.(*binder).evictable", "c.dirty != clean ||", ""}},
		Breaks: []string{"I4", "I5", "I10", "I11", "E6"},
	},
	{
		Name:   "denialbooked",
		Why:    "a denied request is booked as consumption",
		Edits:  []Edit{{"internal/core/bucket.(*Table).decideSingleLocked", "if out.Decision.Allowed {", "if out.Decision.Allowed || n > 0 {"}},
		Breaks: []string{"I4"},
	},
	{
		Name:   "halfbatch",
		Why:    "an atomic batch that is denied keeps what its first parts took",
		Edits:  []Edit{{"internal/core/bucket.(*Table).consumeAtomic", "result.Binding = denier.first\n", "result.Binding = denier.first\nt.bookLocked(denier.sh, denier.c, now, uint64(denier.amount))\n"}},
		Breaks: []string{"I4"},
	},
	{
		Name:   "refundrow",
		Why:    "a refund is limited by what this run consumed, not by what everybody did",
		Edits:  []Edit{{"internal/core/bucket.(*Table).giveBackLocked", "c.refundable()", "min(c.refundable(), c.ownConsumed())"}},
		Breaks: []string{"I11"},
	},
	{
		Name:   "refundall",
		Why:    "a refund is not limited by what was consumed",
		Edits:  []Edit{{"internal/core/bucket.(*Table).giveBackLocked", "min(uint64(n), c.refundable())", "uint64(n)"}},
		Breaks: []string{"I11"},
	},
	{
		Name:   "reuseid",
		Why:    "a process that starts again goes on under the run of the one before it",
		Edits:  []Edit{{"internal/feature/replica.Open", "r := assemble(&o, now)", "if last, known, _ := o.Store.CurrentRun(); known {\no.Run = last.Origin\n}\nr := assemble(&o, now)"}},
		Breaks: []string{"I1", "I4", "I5"},
	},
	{
		Name:   "refusedunacked",
		Why:    "rows that were pushed with a flush that was then refused are not waited for",
		Edits:  []Edit{{"internal/core/replication.(*State).revert", "s.own.written(f.upto, f.rowTime)", "_ = f"}},
		Breaks: []string{Failed},
		Test:   "internal/core/replication.TestRowsOfARefusedFlushAreKeptForAMemberThatMissedThem", Seeds: 1,
	},
}
