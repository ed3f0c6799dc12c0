// Package ratelimit decides whether an agent may spend tokens now.
//
// It contains the arithmetic of limits: what a policy means, how a token bucket refills, and how a node applies the
// consumption of its peers to its own bucket. Nodes replicate only consumption. Each node derives the level of a
// [Bucket] from it, so two levels differ by the consumption that is still in transit.
//
// The limiter of a node is internal/core/bucket, which owns the buckets and calls this package for each decision.
// internal/core/rights divides strict limits among the nodes.
//
// The package reads no clock, starts no goroutine and does no I/O. An admission does not allocate. The argument now is
// the monotonic clock of this node in nanoseconds; it must be positive, and should start with the process.
//
// A [Policy] has whole tokens. A [Limit] and a [Bucket] have micro-tokens (µtok): 1 token is [Token] µtok.
//
// [Policy], [Limit], [Table] and [Decision] are immutable and may be shared. A [Bucket] is not safe for concurrent use:
// the caller holds the lock of its shard. The atomic fields of a [Peer] may be written while buckets are read.
//
// The package stores nothing. The caller stores a [Checkpoint] and passes it to [Restore].
package ratelimit
