// Package load sends requests at a constant rate, whether the server responds or not: an open loop.
//
// Latency counts from the scheduled time of a request. If a server stalls for a second, every request of that second
// shows the delay. A closed loop, or one that measures from the actual send time, would send fewer requests and report
// them as fast.
//
// A [Generator] is one thread that sleeps and polls with the kernel's resolution of microseconds, because Go's timers
// have a resolution of one millisecond in an otherwise idle program. It is not safe for concurrent use. Linux only.
package load
