// Package refill implements the adaptive rates of a node: the state that buckets have in
// addition if their policy has a pool or an adaptive rate, and the loop that plans these rates.
// Buckets with other policies have no such state and no cost.
//
// # Requests
//
// [Controller.Bind] returns the [Agent] of a bucket. The agent remains limited by the caller's
// bucket, which refills at the policy's max_rate or the capacity of the pool; without a pool,
// it refills at the adaptive rate. On each request, [Agent.Take] also draws from the bucket of
// the pool:
//
//	guaranteed   within the agent's guarantee: down to an empty bucket
//	planned      above it, within the planned rate: down to the reserve
//	borrowed     above that: down to the margin above the reserve
//
// A node that runs low asks the others for tokens, and a request that it cannot admit waits for
// their answer with a [Ticket]; see [Transfer] and [Controller.EnableTransfers].
//
// # Plans
//
// [Controller.Tick], about once a second, processes the reports about the downstreams,
// estimates the capacity of each pool and this node's part of it, plans the rates, and
// publishes each rate with one atomic store. It returns the registers to send to the other
// nodes; they must be durable first. Registers of other nodes arrive through
// [Controller.HearStatement], [Controller.HearRates] and [Controller.SetLedger].
//
// # Guarantees
//
// The parts of a pool used by all nodes sum to at most its capacity, under any delay, loss or
// partition; see [mlrefill.Ledger]. Rates stay within the bounds of the policy. A forecast
// never raises a guarantee, and the forecasts of an untrusted model are not used.
//
// The package has no goroutines, clocks or I/O. Times are nanoseconds of the caller's monotonic
// clock, and only what the caller stores is durable.
//
// # Locks
//
// Lock order: the caller's shard, Agent.mu, then agentSet.mu or Pool.mu, but never both. All
// exported methods are safe for concurrent use except those of Part and Ticket. Take, Observe,
// Renew and the bucket of an Agent need the caller's lock of that bucket, and only one Tick may
// run at a time.
package refill
