package ratelimit

// Cause is the reason for a denial. The code that denies sets it, and no reader derives it again.
type Cause uint8

// The causes. Later versions may add more.
const (
	NoCause          Cause = iota // allowed, or only another request of an atomic batch was denied
	CauseRate                     // a limit that refills, or a limit of concurrency
	CauseBudget                   // the call does not fit before the next period or top-up
	CauseHolds                    // the call fits if open holds return enough
	CauseRights                   // a strict budget has enough left, but this node lacks the rights
	CauseTooLarge                 // the call needs more than a limit ever allows
	CausePool                     // the pool of a rate has no room
	CauseQueue                    // earlier calls wait for the pool, or for the same limit
	CauseMaxHolds                 // the agent has Policy.MaxHolds open holds, or the node has no room for another
	CauseMaxMoney                 // the call may cost more than ModelCall.MaxMoney
	CauseStopped                  // the agent is stopped
	CauseModel                    // the policies do not allow the model
	CauseUnpriced                 // the cost of the call is unknown
	CauseUnbounded                // the cost of the call has no upper bound
	CauseMaxSessions              // the agent has as many sessions as a limit can count
	CauseMaxInline                // the agent has as many inline limits as a node keeps
	CauseQuota                    // the tenant has reached a quota of agents, changes or open holds
	CauseUncovered                // no policy covers the paid call of a sidecar
)
