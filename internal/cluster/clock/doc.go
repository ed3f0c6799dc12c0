// Package clock decides what time it is on a node.
//
//   - A clock that has run steadily is never overridden. Only a jump or a start makes it doubtful.
//   - A doubtful clock is no witness. It yields to steady peers while they are reachable, and
//     otherwise follows its wall clock.
//   - A doubt delays only deletions: each jump is unproven for a day; see crdt.Instant.Proven.
//
// The package starts no goroutine and opens no file or socket, so a simulator can run it. All
// methods are safe for concurrent use.
package clock
