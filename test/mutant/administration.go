package mutant

// administration are bugs in how the simultaneous changes of teams, members and keys merge.
var administration = []Mutant{
	adminBug("parentbyname", "a member names its team by the name that a rename changes",
		Edit{"internal/core/policy.(*tenant).parentOf", "id := r.parentID", "id := \"\""}),
	adminBug("orphanadmitted", "the member of a deleted team calls without its budget",
		Edit{"internal/core/policy.(*tenant).findBreaks", "isCircle ||", "isCircle || !plan.Cut ||"}),
	adminBug("keyunbound", "a key that is rotated while its member is removed has no limit",
		Edit{"internal/feature/replica.(*boundKeys).follow", "(r.Budgeted || r.Member)", "(r.Budgeted || r.Member) && r.Rotated == \"\""}),
	adminBug("wholeteam", "the change of one field of a team undoes that of another",
		Edit{"internal/core/policy.(*Writer).update", "fields := put.Fields", "fields := FieldModels | FieldLimits"}),
	adminBug("mergeunsaved", "a merged team is only in memory, so other nodes and a restart lack a change",
		Edit{"internal/feature/replica.(*Config).repairPolicies", "!cfg.buckets.Policies().NeedsRepair", "cfg != nil"}),
	adminBug("stalemove", "the record of a move repeats a team that another node had ended",
		Edit{"internal/core/policy.(*Set).Timeline", "p.Affiliation = before.Next", "_ = before"}),
	adminBug("begunoneach", "each node that begins a budget counts its past usage",
		Edit{"internal/feature/replica.(*Calls).BeginBudget", "n, effect.Bucket)", "n, effect.Bucket+ic.node.ID.String())"}),
}

func adminBug(name, why string, edit Edit) Mutant {
	return Mutant{
		Name: name, Why: why, Edits: []Edit{edit}, Breaks: []string{"promise"},
		Test: "test/sim/admin.TestNoScheduleLiftsABudget", Seeds: 1000,
	}
}
