// Package strict runs clusters of real replicas with strict limits, in virtual time and from one seed, and checks that
// what clients were allowed never exceeds a limit.
//
// Each step is one event: a call, one half of a flush, a request for rights or its response, a pull, a tick or a fault.
// Any of them may be delayed for any time, so messages are late, reordered, repeated and lost. The faults are
// partitions, crashes, refused flushes, suspended machines, clock steps, restored and copied disks, members that join,
// stop, leave or are forgotten, and policies that change their mode or disappear for a while.
//
// The account knows only the responses to clients. It cannot see unused rights, so from time to time clients take all
// that each node has.
//
// One schedule in eight has no faults, only stops, restarts, joins and departures. The remaining nodes must then admit all
// that is left of a budget, a refilling limit or a limit of concurrency. Further schedules follow the runbook for a failed node.
//
// The schedules of package sim have no strict limits: its ledger checks rows, and rights are not in rows.
package strict
