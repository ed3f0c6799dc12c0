// Package refill implements the adaptive rates of a node: the state that buckets have in addition
// if their policy has a pool or an adaptive rate, and the loop that plans these rates. Buckets with
// other policies have no such state and no cost. See docs/internals/glossary.md for the common
// terms.
//
// # Problem
//
// Fixed rates would either leave the capacity of a pool unused while some agents are quiet, or
// overload the downstream when all are busy. So each agent has a guarantee, a rate that its policy
// promises, and busy agents may use what the others leave. A plan divides the capacity by forecasts
// of the agents' demand, and gives each a planned rate.
//
// A pool has a token bucket, and each node has a part of it. The bucket holds about the tokens of
// the queue delay, which is how long requests may wait at the downstream. Two amounts at the bottom
// of the bucket protect the quiet agents. The reserve is only for requests within a guarantee. The
// margin lies above the reserve, and is also for requests within a planned rate. It exists only
// while the expected demand exceeds the capacity.
//
// Suppose that a pool on one node takes 1,000 tokens a second, and allows requests to queue for
// 0.5 s at the downstream. With busy agents, its bucket holds 570 tokens, the reserve is 69, and the
// margin is about 25. A batch job that asks for too much drains the bucket to about 94, or to 69
// within its planned rate. A chat agent within its guarantee still finds those 69 tokens. On three
// nodes, each has a part of the rate and of the bucket, and the parts follow the demand.
//
// These numbers come from [mlrefill.NewLender]. The queue of 0.5 s is 500 tokens, or 501 with one
// request. Guarantees may queue for 0.07 s more, which makes 570, and the reserve is the
// difference. The margin is 5 % of the 501.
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
// These are the three tiers of a request, and the level at which a tier must stop is its floor.
//
// A node that runs low asks the others for tokens, and a request that it cannot admit waits for
// their answer with a [Ticket]; see [Transfer] and [Controller.EnableTransfers].
//
// # Plans
//
// A statement is the register in which a node publishes its demand and its share of a pool, and a
// ledger is the account of which node has which share. A tick is one periodic update of a pool. A
// guessed limit is a lower rate that mlrefill.Downstream has inferred from a backlog, from errors
// or from a spent quota.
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
