package mutant

// strictLimits are bugs that let a cluster exceed a strict limit, or make one unusable.
var strictLimits = []Mutant{
	strictBug("roomonarrival", "a node makes room for tokens when they arrive, not when it asks",
		Edit{"internal/core/rights.(*Bucket).relimit", "b.capacity-b.reserved", "b.capacity"}),
	strictBug("givesunsaved", "a node answers before the rights that it gives are deducted on disk",
		Edit{"internal/core/bucket.(*Table).GiveRights", "wait = t.node.RequestFlush()", "t.node.RequestFlush()"}),
	strictBug("restartsfull", "a strict bucket is full after a restart",
		Edit{"internal/core/escrow.Read", "k.Level", "p.Limit.Capacity"}),
	strictBug("answertwice", "a node counts rights again that an earlier answer contained",
		Edit{"internal/core/rights.(*Allowance).Receive", "max(t.Received, total)", "t.Received + total"}),
	strictBug("stalepart", "a node takes tokens without checking that its part is still valid",
		Edit{"internal/core/escrow.(*Account).Follows", "s.shares == shares && ", ""}),
	strictBug("carrycopied", "rights that roll over also stay in their period",
		Edit{"internal/core/rights.(*Allowance).Carry", "from.Used += moved", "_ = from"}),
	strictBug("seatskept", "a node keeps the part of the budgets that it has handed over",
		Edit{"internal/core/rights.(*Declaration).cede", "max(s.Rosters[i].From, until)", "s.Rosters[i].From"}),
	strictBug("balancelost", "a recipient ignores what the stopped node has spent",
		Edit{"internal/core/escrow.(*Account).Inherit", "s.allowance.Inherit(b)", "_ = b"}),
	strictBug("seatslost", "a recipient does not take the part of the stopped node, which is then unusable",
		Edit{"internal/core/rights.(*Rosters).Execute", "r.Inheritance(w)", "nil"}),
	strictBug("nosecondheir", "a handover is unusable if its first recipient stops at the same time",
		Edit{"internal/core/rights.(*Declaration).declines", "s.Term > term", "false"}),
	strictBug("holdslost", "a recipient does not return the rest of the holds in a handover, which is then unusable",
		Edit{"internal/core/hold.(*Table).Inherit", "h == nil ||", "h != nil || h == nil ||"}),
	strictBug("giftcopied", "a node keeps the entitlements that it has given away",
		Edit{"internal/core/rights.(*Rosters).Give", "r.keepOnly(kept, r.own.lastFrom())", "_ = kept; r.changed()"}),
	{
		Name: "custodykept", Why: "a node that returns gives back the rest of holds that it has handed over",
		Edits:  []Edit{{"internal/core/hold.(*Table).CedeCustody", "t.setCustody(h, false)", "t.setCustody(h, true)"}},
		Breaks: []string{Failed}, Test: "internal/core/bucket.TestAnOpenerThatReturnsGetsNoRestOfAHoldThatItHasHandedOver", Seeds: 1,
	},
	runbookBug("heirwithoutrights", "a handover names a node that runs on a backup, and so is never executed",
		Edit{"internal/core/rights.(*Rosters).hasRights", "s.Run == 0", "s != nil"}),
	runbookBug("settledtwice", "a new division takes the rest of a hold that two nodes have settled for twice as much",
		Edit{"internal/core/escrow.(*Account).CountMissing", "s.before += n", "_ = n"}),
	runbookBug("withheldlate", "the rest of a hold returns to a new division that has arrived between two ticks",
		Edit{"internal/feature/replica.(*Rights).followDivision", "math.MaxInt64", "0"}),
	runbookBug("countedlate", "after a new division, a node reads the spending of a budget at its first use",
		Edit{"internal/feature/replica.(*Rights).countSpending", "math.MaxInt64", "math.MinInt64"}),
	{
		Name: "restearly", Why: "the rest of a hold returns while another node may still count it into its part of a new division",
		Edits:  []Edit{{"internal/core/bucket.(*Table).WithholdRests", "Store(openedUntil)", "Store(0 * openedUntil)"}},
		Breaks: []string{Failed}, Test: "internal/core/bucket.TestANewDivisionWithASlowNodeReturnsNoRestTwice", Seeds: 1,
	},
	strictBug("uptimetwice", "a restart adds the refill of the time before a level was stored",
		Edit{"internal/core/rights.(*Shares).AtStart", "r.Age -= stored.Age", "r.Age += 0"}),
	strictBug("placesuncrowded", "a new roster divides places that open holds still occupy",
		Edit{"internal/core/rights.(*Shares).Places", " - s.excess[seed]", ""}),
	strictBug("shortfalllost", "a larger part comes full although the node that released it had spent from it",
		Edit{"internal/core/rights.(*Transition).Deduction", "own == 0 ||", "own >= 0 ||"}),
	strictBug("releasemissing", "a larger part comes full although a node has not listed its shortfalls",
		Edit{"internal/core/rights.(*Rosters).transitionTo", " || len(h.Nodes) != len(h.from.Nodes)", ""}),
	strictBug("tokensdropped", "a new roster discards the tokens of refilling limits, which are then unusable",
		Edit{"internal/core/rights.(*Rosters).Conclude", "h.idle", "0"}),
	strictBug("neverleaves", "a node that stops keeps its part of refilling limits and of concurrency, which is then unusable",
		Edit{"internal/core/rights.(*Rosters).Leave", "r.closed ||", "!r.closed ||"}),
	strictBug("stoppedblocks", "a roster waits for nodes that have left, so that new members get no part",
		Edit{"internal/core/rights.(*Rosters).hasLeft", "s == nil", "s == nil || x != nil"}),
	strictBug("stockkept", "a node keeps its allowance when the budgets are divided again",
		Edit{"internal/core/escrow.(*Account).FollowDivision", "rights.Allowance{}", "s.allowance"}),
	strictBug("leaseignored", "the holds of a node that has left the roster occupy no places",
		Edit{"internal/core/rights.(*Shares).Strays", "s.strays[seed]", "s.strays[seed][:0]"}),
	{
		Name: "rollbackunseen", Why: "a node on files that were copied back uses its rights before a peer has confirmed them",
		Edits:  []Edit{{"internal/feature/replica.(*Rights).hearDeclaration", "Freeze(rk.doubted)", "Freeze(false)"}},
		Breaks: []string{Failed}, Test: "internal/core/bucket.TestStrictFilesCopiedBackHaveNoRights", Seeds: 1,
	},
	strictBug("placesunsaved", "a hold under a strict limit of concurrency is answered before it is on disk",
		Edit{"internal/feature/replica.needsDurableHolds", "bucket.LimitsPlaces(r) || ", ""}),
	strictBug("placesbywall", "after a restart, the wall clock decides whether a hold still occupies its place",
		Edit{"internal/core/hold.(*Table).resumePlace", "own != nil && !own.Late", "own != nil && false"}),
	{
		Name: "placesforgotten", Why: "a start drops an open hold that expires before those that were forgotten",
		Edits:  []Edit{{"internal/core/hold.(*Table).keepPlace", "own.Expires <= t.forgotten", "own.Expires < 0"}},
		Breaks: []string{Failed}, Test: "internal/core/hold.TestPlaceStaysOccupiedAfterAClockStepAndARestart", Seeds: 1,
	},
	{
		Name: "carryunsaved", Why: "rights that roll over are spent before the move is on disk",
		Edits:  []Edit{{"internal/core/bucket.(*Table).carry", "t.node.NextFlush()", "0"}},
		Breaks: []string{Failed}, Test: "internal/core/bucket.TestStrictRolloverIsOnDiskBeforeItIsSpent", Seeds: 1,
	},
	{
		Name: "earlybackup", Why: "a node on a backup from before the first roster takes its part again",
		Edits:  []Edit{{"internal/feature/replica.(*Rights).adoptRoster", "!rk.catchUp(tx)", "false"}},
		Breaks: []string{Failed}, Test: "internal/core/bucket.TestStrictBackupFromBeforeTheFirstRoster", Seeds: 1,
	},
	{
		Name: "stockdropped", Why: "the record of a budget loses its rights while the policy is not strict",
		Edits:  []Edit{{"internal/core/bucket.(*binder).writeStrict", "s.Kind() == escrow.Refilling && ", ""}},
		Breaks: []string{Failed}, Test: "internal/core/bucket.TestStrictBudgetsKeepConsumptionOverChangesOfPolicies", Seeds: 1,
	},
}

func strictBug(name, why string, edit Edit) Mutant {
	return Mutant{
		Name: name, Why: why, Edits: []Edit{edit}, Breaks: []string{"promise"},
		Test: "test/sim/strict.TestNoScheduleExceedsALimit", Seeds: 8000,
	}
}

func runbookBug(name, why string, edit Edit) Mutant {
	m := strictBug(name, why, edit)
	m.Test = "test/sim/strict.TestNoScheduleOfTheRunbookCostsMoreThanItStates"
	return m
}
