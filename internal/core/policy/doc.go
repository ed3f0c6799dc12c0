// Package policy finds the policy of a bucket: the table of all tenants, limits that callers send,
// and the limits of a plan.
//
// A [Set] is immutable, so that decisions read it without a lock. A changed policy results in a
// new one, which compiles only the policies of its tenant again. It merges the simultaneous
// changes of a team or a member, and has a [Break] for each reference that they have left without
// a target. A [Timeline] answers which team an agent had at any time. The package reads registers
// and knows nothing of how they spread.
//
// [Assignments], each of which puts one agent under a policy or gives it its own amounts, are the
// exception to immutability: they change in place, and all sets share them.
//
// A register stores a policy under its name, and a record is the decoded form of such a register or
// of its tombstone. A stamp is the version and the writer of a change. A trace is the tombstone
// that a renamed policy leaves under its old name.
package policy
