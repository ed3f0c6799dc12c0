package mutant

// registers are bugs in last-writer-wins values: keys of the store, policies, and operators' changes to agents and
// members.
var registers = []Mutant{
	{
		Name:   "wallversion",
		Why:    "a write takes the time of the clock, though what it replaces is of a later one",
		Edits:  []Edit{{"internal/core/register.(*Store).VersionAfter", "s.node.Clock.NowAfter(now.Wall, replaces)", "s.node.Clock.Now(now.Wall)"}},
		Breaks: []string{"E4"},
	},
	{
		Name:   "arrivalwins",
		Why:    "of two values the one that arrives last wins",
		Edits:  []Edit{{"crdt.Register.Join", "if value > 0 || value == 0 &&", "if value == 0 &&"}},
		Breaks: []string{"I3", "I6"},
	},
	{
		Name: "tiebreak",
		Why:  "two values of one version are taken for the same, whoever wrote them",
		Edits: []Edit{
			{
				"crdt.Register.compareValue",
				"cmp.Compare(r.Writer, o.Writer),\n\t\tcompareBool(r.Deleted, o.Deleted),\n\t\tbytes.Compare(r.Value, o.Value),", "",
			},
		},
		Breaks: []string{"I3", "I6"},
		Seeds:  20000,
	},
	{
		Name:   "ttlascondition",
		Why:    "a value that has expired is still read",
		Edits:  []Edit{{"crdt.Register.Visible", "nowMS < r.ExpiresAt", "r.ExpiresAt > 0"}},
		Breaks: []string{"I6"},
	},
	{
		Name:   "oldepoch",
		Why:    "rows of an agent that was deleted are joined when they arrive late",
		Edits:  []Edit{{"internal/core/control.(*Epochs).Deleted", "k.Epoch < t.Of(k.Tenant, k.Agent).Deleted", "k.Epoch+1 == 0"}},
		Breaks: []string{"I4"},
	},
	{
		Name:   "oldcounter",
		Why:    "increments of a counter that was deleted are joined when they arrive late",
		Edits:  []Edit{{"internal/feature/keyvalue.(*Store).counterSuperseded", "k.Epoch < OldestEpoch(&reg)", "k.Epoch < reg.Version && reg.Seq == 0"}},
		Breaks: []string{"I4", "E6"},
	},
	{
		Name:   "regindex",
		Why:    "a register that is written again leaves its old place in the index",
		Edits:  []Edit{{"internal/core/register.(*Store).leaveIndex", "batch.DeleteIndex(old.Origin, old.Seq)", "_ = old"}},
		Breaks: []string{"I5", "index"},
	},
	{
		Name:   "regpresync",
		Why:    "a register is pushed before its fsync",
		Edits:  []Edit{{"internal/core/replication.(*State).assemble", "afterSync = true // a register leaves the node only after its fsync", "_ = reg"}},
		Breaks: []string{"E2"},
	},
	{
		Name:   "expiresalone",
		Why:    "a node whose clock is ahead replaces values that are live on the others with tombstones",
		Edits:  []Edit{{"internal/core/replication.(*State).ExpiryTime", "clocks[(len(clocks)-1)/2]", "tx.Now.Wall"}},
		Breaks: []string{"I6"},
	},
	storeBug("positionignored", "a node serves a request before it has reached its position",
		Edit{"internal/feature/keyvalue.(*Store).Missing", "s.peers.Reached(tx, d.run, d.seq)", "d.seq > 0"}),
	storeBug("readsunnoted", "a position does not cover the registers that the client has read",
		Edit{"internal/feature/keyvalue.(*Position).noteRegister", "p.Note(reg.Origin, reg.Seq)", "_ = reg"}),
	storeBug("rowsunnoted", "a position does not cover the rows of a counter that the client has read",
		Edit{"internal/feature/keyvalue.(*Store).counter", "r.position.noteRow(run, row)", ""}),
	storeBug("settledearly", "a position leaves out what only this node has",
		Edit{
			"internal/core/replication.(*State).Settled", "min(s.durableVV[o], s.acks.Min(o, others))", "s.durableVV[o] + 0*uint64(len(others))",
		}),
	storeBug("writebyclock", "a write of a session takes the time of the clock, though the key has a later version",
		Edit{"internal/feature/keyvalue.(*Txn).stamp", "max(it.reg.Version, it.expiry.version, floor)", "floor"}),
	storeBug("expirywritesback", "an expiry writes the value that its node has again, at a new version",
		Edit{"internal/feature/keyvalue.expiry.fold", "reg.ExpiresAt = e.at", "reg.ExpiresAt, reg.Version = e.at, e.version"}),
	storeBug("unknownkept", "the deletion of a key that has not arrived does nothing",
		Edit{"internal/feature/keyvalue.(*Txn).Delete", "cond != nil || !t.clustered", "true"}),
	storeBug("initialtwice", "each node that begins a window counts its first number",
		Edit{"internal/feature/keyvalue.(*Store).yieldInitial", "!sameCounter(", "sameCounter("}),
	storeBug("windowsapart", "each node begins a window in an epoch of its own",
		Edit{"internal/feature/keyvalue.(*Txn).beginsWindow", "!t.clustered ||", "t.clustered ||"}),
	storeBug("removalwins", "a removal wins against an addition that it has not seen",
		Edit{"internal/feature/keyvalue.(*memberWrite).removed", "Version: w.reg.Version", "Version: crdt.NewHLC(wall, 0)"}),
	storeBug("removalpartial", "a removal leaves the additions of all nodes but one",
		Edit{"internal/feature/keyvalue.(*Txn).Remove", "range e.present[hash] {", "range e.present[hash][:min(1, len(e.present[hash]))] {"}),
	storeBug("windowendless", "an expiry that a slow node has applied to the last window is lost for the next one",
		Edit{"internal/feature/keyvalue.(*Store).endOwnCounter", "e.at == 0 ||", "e.at >= 0 ||"}),
	storeBug("rowswithoutexpiry", "a node with a full disk sends the rows of a counter without its expiry",
		Edit{"internal/core/bucket.(*cell).waitsForDisk", "c.kind != crdt.KindBucket || !last && c.leavesAfterSync()", "c.kind == crdt.KindUsage && !last"}),
	storeBug("expiryunseen", "the tombstone of an expired value keeps the place of the value, so a resumed watch misses it",
		Edit{"internal/core/register.(*Store).expireValue", "s.repeated(key, tombstoneOf(reg))", "&write{key: key, reg: tombstoneOf(reg)}"}),
	storeBug("horizonignored", "a watch resumes although tombstones that it needs have ended",
		Edit{"internal/feature/keyvalue.(*Watch).fromIndex", "w.reset || w.missesTombstones(vectors)", "w.reset && len(vectors) >= 0"}),
	storeBug("overwrittenreached", "a position is reached without its write and without the one that has replaced it",
		Edit{"internal/core/replication.(*State).noteUnmerged", "s.isCertain(tx, o, last, s.doubts)", "last >= 0"}),
	storeBug("replicaassumed", "a member counts as a replica of a write that it has not acknowledged",
		Edit{"internal/core/replication.(*State).Acknowledged", "s.acks.Of(member, run) >= seq", "s.acks.Of(member, run)+1 >= seq"}),
	pastStoreBug("expirynotrepeated", "an expiry that loses against the cancellation of an earlier one is lost",
		Edit{"internal/feature/keyvalue.(*Store).reconcileKey", "r.displaced != 0", "r.displaced != 0 && !next.Visible(r.displaced.WallMS())"}),
	pastStoreBug("higherisseen", "a node takes a higher version for proof that its own expiry was seen",
		Edit{"internal/feature/keyvalue.(*Store).receiveExpiry", "!hasDroppedHistory", "!hasDroppedHistory && next.follows < have.version"}),
	{
		Name:   "expiredforgotten",
		Why:    "a cancellation forgets which version of its key had expired",
		Edits:  []Edit{{"internal/feature/keyvalue.(*Txn).cancelExpiry", "e.issued = 0", "e.issued, e.expired = 0, 0"}},
		Breaks: []string{Failed},
		Test:   "internal/feature/keyvalue.TestACancelledExpiryOfALaterKeySparesAnEarlierCounter", Seeds: 1,
	},
	pastStoreBug("halfflush", "a node folds an earlier expiry into a value whose own change is still on its way",
		Edit{"internal/feature/keyvalue.(*Store).mayLackChange", "isFoldedByPeer &&", "isFoldedByPeer && reg.Seq == 0 &&"}),
	pastStoreBug("staleconversion", "a counter that was made of a value takes an earlier expiry of that value",
		Edit{"internal/feature/keyvalue.(*Txn).convert", "it.expiry.at == it.reg.ExpiresAt", "false"}),
	{
		Name:   "tornread",
		Why:    "a page is merged between the reads of a counter's register and its rows",
		Edits:  []Edit{{"internal/feature/keyvalue.(*Store).read", "edit.Load() == before && ", ""}},
		Breaks: []string{Failed},
		Test:   "internal/feature/keyvalue.TestAMergeBetweenTheReadsOfACounterHidesNoExpiry", Seeds: 1,
	},
	pastStoreBug("doubtfulpull", "a pull states a vector that is in doubt, so the answer lacks the register that has replaced a write",
		Edit{"internal/core/replication.(*State).PullRequest", "s.certainVersion(tx)", "s.recv.Version()"}),
	pastStoreBug("halfanswer", "a node trusts an answer of which only the first pages have arrived",
		Edit{"internal/core/replication.(*State).hasEntries", "s.knownUpTo(tx, o)", "max(s.knownUpTo(tx, o), run.incomplete)"}),
}

// pastStoreBug is a bug that about one schedule in 70,000 finds. The schedules that have found one catch it.
func pastStoreBug(name, why string, edit Edit) Mutant {
	m := storeBug(name, why, edit)
	m.Test = "test/sim/store.TestSchedulesThatFoundBugs"
	m.Seeds = 1
	m.Breaks = []string{"promise", Failed}
	return m
}

func storeBug(name, why string, edit Edit) Mutant {
	return Mutant{
		Name: name, Why: why, Edits: []Edit{edit}, Breaks: []string{"promise"},
		Test: "test/sim/store.TestNoScheduleBreaksAPromise", Seeds: 8000,
	}
}
