package mutant

// memberChanges are bugs that the generated histories of whole nodes must find.
var memberChanges = []Mutant{
	ofMembers("leavefirst", "a node leaves although no member has its data",
		Edit{"internal/cluster/peering.(*Exchange).AwaitHeir", "len(others) == 0", "true"}),
	ofMembers("newvote", "a new member votes at once",
		Edit{"internal/core/replication.(*State).admit", "len(voters) > 0", "false"}),
	ofMembers("twodivisions", "merged clusters keep both divisions of their strict budgets",
		Edit{"internal/core/rights.(*Rosters).Overdivided", "2+rounding", "100+rounding"}),
}

func ofMembers(name, why string, edit Edit) Mutant {
	return Mutant{
		Name: name, Why: why, Edits: []Edit{edit}, Breaks: []string{Failed},
		Test: "test/sim/whole.TestGeneratedChangesOfMembersKeepTheLedger", Seeds: 12,
	}
}
