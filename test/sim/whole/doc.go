// Package whole runs whole nodes, with Serf, Pebble and their default intervals, in virtual time.
// The nodes stand in regions of a [faults.WAN], and the tests use only their REST interface.
//
// A seed fixes the topology, the load and the faults of a history. It does not fix the order of
// goroutines or the IDs of nodes, so a failure may need several runs of its seed. Computing takes
// no virtual time: these tests show what links and timers cause, not what a busy processor does.
package whole
