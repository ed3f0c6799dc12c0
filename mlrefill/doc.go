// Package mlrefill forecasts the demand of agents. From the forecasts it plans the refill rates
// of their buckets and the share of a pool that each node may use; from latency and errors it
// estimates the capacity of a downstream.
//
// The package only computes: it has no goroutines, locks, clocks, files or sockets. Times are
// nanoseconds of the caller's monotonic clock, and randomness is a seed in a hash. The caller
// passes in observations and reads plans:
//
//   - [Record.Observe], for each request of an agent, updates its forecast: exponential moving
//     averages and Holt's trend, weighted by Hedge, with an adaptive-conformal P95 bound and a
//     confidence. A record takes at most 128 bytes and is updated only on access, so idle
//     agents cost nothing. [DemandModel] adds recursive least squares for pools.
//   - [Planner.Plan], once a second, turns forecasts into refill rates within [guarantee,
//     max_rate] whose sum is at most the capacity. A rate is one number, which the caller
//     publishes with one atomic store.
//   - [Lender], on each request, tells how far each kind of demand may draw down the bucket of
//     the pool.
//   - [Downstream.Observe], once a second per pool, estimates the capacity of the downstream from
//     queue delay, errors and answers with status 429.
//   - [Ledger] and [Shares] divide the capacity of a pool among nodes that learn of each other
//     late. A node can only give away what it holds, so the parts add up to at most the
//     capacity under any delay, loss or partition.
//
// Package internal/core/refill drives these for pools of rates and for agents' rates, and
// internal/core/bucket asks it about each request. Package internal/cluster/waiting drives [Slots] and [Quota]
// for the queue in front of a model server, and [RequestSlots] for the queue in front of an ordinary service.
//
// These guarantees hold for any input, including NaN, negative and false values: an entitlement
// (guarantee, weight) comes from the policy and never from a forecast; rates stay within
// [guarantee, max_rate] and their sum within the capacity; the parts of all nodes add up to at
// most the capacity; the forecasts of a model without [Trust] are not used.
//
// Demand counts offered requests, not admitted ones: otherwise a throttled agent would look
// idle and would get even less. A retry of a refused request is the same demand; the caller
// discounts it with [Damped].
//
// No type here is safe for concurrent use, except [Model] and [Prior], which never change after
// creation.
package mlrefill
