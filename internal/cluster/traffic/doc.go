// Package traffic keeps the history of one node's calls for 30 days, so that an operator can see
// how many were allowed and denied without running Prometheus.
//
// The history has counts, and no single calls. A series is the counts of one policy of one tenant,
// or of one limit that callers send with their requests. Time is divided into slots of 30 seconds.
//
// A segment has the slots of one hour of the clock, or of the part of that hour in which one process
// ran. The running segment is in memory, and each slot that has ended is appended to its file, so a
// crash loses only the running slot. When a segment ends, a second file gets its sums. The file with
// the slots is deleted after two days, and the file with the sums after 30.
//
// Suppose that a node restarts at 14:20. The hour from 14:00 then has two segments, and a query adds
// them up. No process continues the file of another one, so the torn end of a file harms nothing.
//
// The history is not replicated. A [History] is safe for concurrent use, but only one goroutine may
// call Save or Close at a time. Add never waits for the disk.
package traffic
