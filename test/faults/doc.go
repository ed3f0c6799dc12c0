// Package faults injects faults into nodes that run inside the process of a test. [Network] cuts
// links between real sockets on loopback, and [Disk] stalls writes. [WAN] is a network in memory
// with delay, bandwidth, loss and cuts, for nodes that run under testing/synctest.
//
// All methods are safe for concurrent use.
package faults
