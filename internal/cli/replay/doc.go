// Package replay simulates a refill policy in virtual time: recorded or generated requests pass
// through the limiter (package ratelimit) and the controller (package refill) of a node, in
// front of a simulated downstream. The result shows how much the policy throttled, the latency
// of the requests, and how often the downstream was overloaded.
//
// A [Load] contains the requests, [Options] the scenario, and [Run] simulates it. The package
// reads no clock: the same load, options and seed produce the same [Result], bit for bit. A
// recording has a resolution of one second; the requests of a second are distributed evenly
// over it.
//
// The downstream is one FIFO queue with a capacity in requests per second, which brown-outs
// reduce. A request without queueing takes [ServiceTime]. There are no retries.
//
// Values are not safe for concurrent use. Run does not modify the Load.
package replay
