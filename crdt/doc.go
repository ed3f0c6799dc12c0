// Package crdt holds the replicated facts of clawd and their one binary
// encoding, for the disk and for the wire.
//
// Other packages drive it: internal/core/bucket owns the rows, internal/core/register the registers, and
// internal/core/replication merges what peers send.
//
// # Facts
//
// A fact is a Row (what one run consumed under one key), a Register (a value of which the last write
// wins), a Run (one process start), or a VersionVector (what is known of each run). Join is
// commutative, associative and idempotent for all of them. So facts may arrive late, repeatedly, in
// any order and over any relay, and all replicas end with the same state. Join also returns what was
// new, since only that is charged to a bucket.
//
// The rows of all runs under one key are its G-Counter: a [Row] is one entry, [Row.Join] merges it,
// and [Total] is the sum. A second G-Counter in the same rows has the refunds.
//
// These laws alone do not make a counter correct: the maximum of one shared number fulfils them and
// loses increments. So the tests also compare with an oracle: the joined value is the sum of all
// increments ever accepted.
//
// # Limits
//
// The package reads no clock, does no I/O, starts no goroutine and does not log. Wall time is an
// argument in unix milliseconds. Limits and levels are not facts: each node computes a level from the
// facts and never replicates it.
//
// # Concurrency
//
// Clock is safe for concurrent use. Everything else is a plain value: a VersionVector, which is a map,
// and a Reader belong to one goroutine at a time.
//
// # Durability and formats
//
// The bytes of the Append functions are formats. A change needs a new version byte of the frame around
// them (see Seal and Open); the golden bytes in testdata reveal an unintended one. Each value has
// exactly one encoding and decoders reject all others, so equal facts have equal hashes.
package crdt
