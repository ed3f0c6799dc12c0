// Package antientropy is the sync protocol between replicas without the network: the messages, and
// the rules by which a replica accepts a page.
//
// A replica requests from its peers the changes that its version vector does not cover. See
// docs/internals/glossary.md for the terms.
//
// The invariant is that a vector never passes a change that its replica lacks. Suppose that B has
// A's changes up to 10, the page with 11 to 20 is lost, and the page with 21 to 30 arrives. If B
// moved its vector to 30, it would never ask for 11 to 20. Three rules keep the vector correct if
// messages are lost, repeated or reordered:
//
//   - A page must not begin after the receiver's vector ends. Otherwise there is a gap, and the
//     receiver rejects the page ([GapError]).
//   - Only the last page of a session advances the vector; the pages before it only add rows. A
//     session is read from one consistent view, and its pages are accepted in order ([Receiver]).
//   - A replica acknowledges its vector on disk, not the one in memory ([Acks]).
//
// The package reads no clock, starts no goroutine and does no I/O. Nothing in it is safe for
// concurrent use.
package antientropy
