package mutant

// memberChanges are bugs that the histories of whole nodes must find.
var memberChanges = []Mutant{
	ofMembers("leavefirst", "a node leaves although no member has its data",
		Edit{"internal/cluster/peering.(*Exchange).AwaitRecipient", "len(others) == 0", "true"}),
	{
		Name:   "newvote",
		Why:    "a new member votes at once",
		Edits:  []Edit{{"internal/core/replication.Census.admits", "voters.members == 0", "true"}},
		Breaks: []string{Failed},
		Test:   "test/sim/whole.TestNewNodesGiveACutOffRegionNoMajority", Seeds: 1,
	},
	{
		Name:   "backvote",
		Why:    "a returning member votes at once",
		Edits:  []Edit{{"internal/core/replication.(*State).Resume", "!s.awaitsVote()", "false"}},
		Breaks: []string{Failed},
		Test:   "test/sim/whole.TestReturningMembersFormNoSecondMajority", Seeds: 1,
	},
	{
		Name:   "stoppedvote",
		Why:    "a returning member leaves the stopped members out when it counts its group",
		Edits:  []Edit{{"internal/core/replication.Census.admits", "c.Members()", "c.Serving()"}},
		Breaks: []string{Failed},
		Test:   "test/sim/whole.TestMembersThatReturnOnOppositeSidesFormNoTwoMajorities", Seeds: 1,
	},
	ofMembers("twodivisions", "merged clusters keep both divisions of their strict budgets",
		Edit{"internal/core/rights.(*Rosters).Overdivided", "2+rounding", "100+rounding"}),
	ofMembers("spentexcess", "merged clusters spend both budgets while a member cannot write",
		Edit{"internal/feature/replica.(*Rights).divideAfterMerge", "Withhold(true)", "Withhold(false)"}),
	{
		Name:   "minoritylease",
		Why:    "most of the live members suffice for the lease of a majority write",
		Edits:  []Edit{{"internal/service/kvstore.decidedStore.Suffice", "<= 0", "<= 100"}},
		Breaks: []string{Failed},
		Test:   "test/sim/whole.TestAMinorityOfTwoUndoesNoLock", Seeds: 10,
	},
}

func ofMembers(name, why string, edit Edit) Mutant {
	return Mutant{
		Name: name, Why: why, Edits: []Edit{edit}, Breaks: []string{Failed},
		Test: "test/sim/whole.TestGeneratedChangesOfMembersKeepTheLedger", Seeds: 20,
	}
}
