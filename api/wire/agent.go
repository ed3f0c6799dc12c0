package wire

// Agent is the state of an agent on this node. consumed and refunded are lifetime totals of all nodes in whole tokens, rounded
// down; all nodes return the same values after they have synchronised. With inline policies, an agent has several buckets:
// level, limit, policy and retry_after_ms belong to the one that decides, consumed and refunded are the sums of all.
type Agent struct {
	Agent          string   `json:"agent"`
	Tenant         string   `json:"tenant"`
	Policy         Policy   `json:"policy"`
	PolicySource   string   `json:"policy_source"` // "exact", "match", "default" or "inline"
	Level          int64    `json:"level"`         // negative while in debt
	Limit          int64    `json:"limit"`
	Consumed       uint64   `json:"consumed"`
	Refunded       uint64   `json:"refunded"`
	RetryAfterMS   int64    `json:"retry_after_ms"` // until one token, or the requested number, can be consumed
	ResetMS        int64    `json:"reset_ms"`
	OvershootBound int64    `json:"overshoot_bound"` // an estimate of the tokens that peers have not reported yet, and no maximum
	StalenessMS    int64    `json:"staleness_ms"`    // time since the last update from an active peer, at most
	Origins        []Origin `json:"origins"`
	Buckets        []Bucket `json:"buckets"`
	Refill         Refill   `json:"refill"`
	LevelUnit
	// For an agent with several limits: the policies with these limits, starting with the one that matches; the state of each
	// limit; and the limit that would deny. level and limit then belong to the limit that denies, else to the one with the
	// least remaining, in its whole units.
	Chain   []string     `json:"chain,omitempty"`
	Limits  []LimitState `json:"limits,omitempty"`
	Binding string       `json:"binding,omitempty"`
	// AllowLists are the allowed_models of its policy and of those above it. A model must be in each of them.
	AllowLists [][]string `json:"allow_lists,omitempty"`
	// Team has the budgets that the agents below a policy of this name share. All other members describe an agent of that name.
	Team []Budget `json:"team,omitempty"`
	// Broken describes an error in the chain: a missing parent policy, or a cycle.
	Broken string `json:"broken,omitempty"`
	// WouldAllow is set by ?tokens=n: whether this number could be consumed now.
	WouldAllow *bool `json:"would_allow,omitempty"`
	// Assignment is set if a policy is assigned to the agent. Assigned reports that this policy is
	// in force; PolicySource is then "match".
	Assignment *Assignment `json:"assignment,omitempty"`
	Assigned   bool        `json:"assigned,omitempty"`
	// Stopped is set while an operator has stopped the agent, which precedes all limits.
	Stopped *Stop `json:"stopped,omitempty"`
}

// Origin is the consumption of an agent by one run of a node, as far as its rows still exist.
type Origin struct {
	Node     string `json:"node"` // member name, or the node id when the name is not known
	Run      string `json:"run"`
	Consumed uint64 `json:"consumed"`
	Refunded uint64 `json:"refunded"`
	AgeMS    int64  `json:"age_ms"` // since this node last received all rows of the run
}

// Bucket is a bucket of an agent: that of the matching policy, or of an inline policy.
type Bucket struct {
	Policy   Policy `json:"policy"`
	Source   string `json:"source"`
	Level    int64  `json:"level"`
	Limit    int64  `json:"limit"`
	Consumed uint64 `json:"consumed"`
	Refunded uint64 `json:"refunded"`
	// Name is the name of an inline limit. Nodes shorten a name of more than 39 bytes.
	Name string `json:"name,omitempty"`
	// ResetMS is the time until the bucket is full. NextTokenMS is as in Decision.
	ResetMS     int64 `json:"reset_ms,omitempty"`
	NextTokenMS int64 `json:"next_token_ms,omitempty"`
	// Beside marks the bucket that a request's limit has beside a policy. The agent's totals omit it,
	// because the policy's bucket has the same calls.
	Beside bool `json:"beside,omitempty"`
}

// Refill is the current refill rate of an agent's bucket and its source. With a pool, it is the planned rate, up to which the
// agent borrows before others; Guarantee is the rate that it always has.
type Refill struct {
	TokensPerSecond float64   `json:"tokens_per_second"`
	Source          string    `json:"source"` // "policy", "plan", "owner" (another node decided) or "fallback"
	Pool            string    `json:"pool,omitempty"`
	Guarantee       *float64  `json:"guarantee,omitempty"`
	Forecast        *Forecast `json:"forecast,omitempty"` // of the requests to this node
}

// AgentSummary is an entry of a listing.
type AgentSummary struct {
	Agent    string `json:"agent"`
	Tenant   string `json:"tenant"`
	Policy   string `json:"policy"` // name
	Level    int64  `json:"level"`
	Limit    int64  `json:"limit"`
	Consumed uint64 `json:"consumed"`
	Refunded uint64 `json:"refunded"`
	// Admitted is set by ?top=: the tokens that this node admitted, as an upper estimate.
	Admitted uint64 `json:"admitted,omitempty"`
	// Denied is set by ?top=: the denials of this node. It remembers those of some thousand agents.
	Denied uint64 `json:"denied,omitempty"`
	// Stopped reports that a stop of the agent, of a pattern or of its team denies all its calls.
	Stopped bool `json:"stopped,omitempty"`
	LevelUnit

	// Pool is the pool of the agent. Level is then at most what the pool lends at once.
	Pool string `json:"pool,omitempty"`
}

// AgentList answers GET /v1/agents, ordered by name; with ?top= the busiest first and no next.
type AgentList struct {
	Agents []AgentSummary `json:"agents"`
	Next   string         `json:"next,omitempty"` // the after parameter of the next page; absent on the last
}

// RefundRequest is the body of POST /v1/agents/{agent}/refund.
type RefundRequest struct {
	Tokens int64         `json:"tokens"`
	Policy *InlinePolicy `json:"policy,omitempty"` // to refund the bucket of that inline policy
	// Amounts are parts of Tokens.
	Amounts TokenClasses `json:"amounts,omitzero"`
	// Model is that of the consume call, for limits for certain models.
	Model string `json:"model,omitempty"`
	// Requests is how many calls the limits of requests get back. By default, they get none.
	Requests int64 `json:"requests,omitempty"`
}

// RefundResponse is the result of a refund, which is at most the consumption that this node knows.
type RefundResponse struct {
	Agent     string `json:"agent"`
	Tokens    int64  `json:"tokens"`   // requested
	Refunded  int64  `json:"refunded"` // returned to the bucket
	Limit     int64  `json:"limit"`
	Remaining int64  `json:"remaining"`
	LevelUnit
}

// ResetResponse answers POST /v1/agents/{agent}/reset: all buckets of the agent are full on this node, and on the peers when
// the reset arrives there.
type ResetResponse struct {
	Agent string `json:"agent"`
	Reset bool   `json:"reset"`
}
