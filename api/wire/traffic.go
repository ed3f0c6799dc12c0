package wire

// Traffic answers GET /v1/traffic: the calls of one tenant that all nodes have decided in some time.
type Traffic struct {
	From        Time  `json:"from"`
	To          Time  `json:"to"`
	StepSeconds int64 `json:"step_seconds"`
	// Since is when the history begins. Steps has nothing for the time before it, which is unknown.
	Since Time          `json:"since"`
	Total TrafficCounts `json:"total"`
	Steps []TrafficStep `json:"steps"`
	// Policies has the most denials first.
	Policies []PolicyTraffic `json:"policies"`
	// Agents are those with the most denials. If denials before some time may be missing in that list,
	// AgentsSince is that time.
	Agents      []DeniedAgent `json:"agents"`
	AgentsSince Time          `json:"agents_since,omitempty"`
	// Causes counts the denied calls by cause. It has the same source as Agents, so it can lack some.
	Causes map[string]uint64 `json:"causes"`
	// Missing names the nodes whose calls are not included, or only in part.
	Missing []MissingNode `json:"missing"`
}

// TrafficCounts are numbers of calls, and of their tokens.
type TrafficCounts struct {
	Allowed       uint64 `json:"allowed"`
	Denied        uint64 `json:"denied"`
	AllowedTokens uint64 `json:"allowed_tokens"`
	DeniedTokens  uint64 `json:"denied_tokens"`
	// GainedTokens estimates how many of the allowed tokens passed only because of adaptive refill.
	GainedTokens uint64 `json:"gained_tokens"`
}

// TrafficStep has the calls from a time until the next step.
type TrafficStep struct {
	At Time `json:"at"`
	TrafficCounts
}

// The kinds of PolicyTraffic.
const (
	TrafficOfPolicy = "policy" // a stored policy, a team, or the default policy
	TrafficOfInline = "inline" // a limit that callers send with their requests
	TrafficOfOthers = "other"  // all that have no entry of their own
)

// PolicyTraffic has the calls under one policy.
type PolicyTraffic struct {
	Kind string `json:"kind"`
	Name string `json:"name,omitempty"`
	TrafficCounts
}

// DeniedAgent is an agent with its denials. Limit and Cause are those of most of them.
type DeniedAgent struct {
	Agent  string `json:"agent"`
	Denied uint64 `json:"denied"`
	// Estimated is set if Denied is not exact.
	Estimated bool   `json:"estimated,omitempty"`
	Limit     string `json:"limit,omitempty"`
	Cause     string `json:"cause"`
}

// The reasons of a MissingNode.
const (
	MissingNoAnswer   = "no_answer"  // it is down, cut off, or runs a release without a history
	MissingEdge       = "edge"       // edge nodes keep no history
	MissingRemoved    = "removed"    // it has left the cluster with its history
	MissingIncomplete = "incomplete" // it could not write or read a part of its history
)

// MissingNode is a node whose calls an answer lacks.
type MissingNode struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}
