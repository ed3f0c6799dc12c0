package mutant

// publishing are bugs of a node whose disk accepts nothing: what it grants must reach
// its peers, and nothing else may.
var publishing = []Mutant{
	{
		Name:   "heldback",
		Why:    "while the disk accepts nothing the peers learn nothing",
		Edits:  []Edit{{"internal/core/replication.(*State).publish", "if silent {", "if silent || !silent {"}},
		Breaks: []string{"A1"},
	},
	{
		Name:   "stalledcomplete",
		Why:    "rows that overtake a stalled flush are said to be all, with the registers of the flush",
		Edits:  []Edit{{"internal/core/replication.(*State).publish", "what.Complete = (f == nil || f.PushEarly) && !s.own.uncertain", "what.Complete = true"}},
		Breaks: []string{"I2", "I3"},
		Seeds:  10000,
	},
	{
		Name:   "stallednotagain",
		Why:    "a row that overtook a stalled flush is missing in the next complete session",
		Edits:  []Edit{{"internal/core/bucket.(*Flusher).publishShard", "c.resend = !p.Complete", "c.resend = false"}},
		Breaks: []string{"I2", "I3"},
	},
	{
		Name:   "carelesspublish",
		Why:    "sums of usage and rows under a reserve mark leave although the disk does not have them",
		Edits:  []Edit{{"internal/core/bucket.(*Flusher).publishShard", "|| c.waitsForDisk(p.Last)", ""}},
		Breaks: []string{"D4"},
	},
	{
		Name:   "turnlost",
		Why:    "a new generation begins without a flush, and the next flush does not know its dirty cells",
		Edits:  []Edit{{"internal/core/replication.(*State).publish", "Advance(tx, 2)", "Advance(tx, 1)"}},
		Breaks: []string{"I4"},
	},
	{
		Name:   "publishedagain",
		Why:    "the end of a flush takes back how far the peers were told during it",
		Edits:  []Edit{{"internal/core/replication.(*State).EndFlush", "max(s.own.pushed, f.upto)", "f.upto"}},
		Breaks: []string{"A1", "I2", "I3", "I4"},
	},
}
