package wire

// Explanation answers GET /v1/agents/{agent}/explain: the reasons for the decisions of the responding node, in words and
// numbers.
type Explanation struct {
	Node string `json:"node"` // name of the responding node
	At   string `json:"at"`   // its wall clock, RFC 3339
	// Why explains the current decisions in sentences, the most important first.
	Why   []string `json:"why"`
	State Agent    `json:"state"`
	// Policies are the matching policies, the effective one first. The others contain the reason why they are not effective.
	Policies []PolicyMatch `json:"policies"`
	// LastDenial is the last denial on the responding node, which keeps those of some thousand agents in memory. If it has none,
	// LastDenial stands for the latest of the Episodes.
	LastDenial *LastDenial `json:"last_denial,omitempty"`
	// Episodes are the denials and expired reservations of the last seven days on all nodes, the latest first.
	Episodes []Episode `json:"episodes,omitempty"`
	// EpisodesLostUntil is set if earlier episodes may have been displaced by those of other agents.
	EpisodesLostUntil Time `json:"episodes_lost_until,omitzero"`
	// Unanswered names the nodes whose episodes are missing.
	Unanswered []string `json:"unanswered,omitempty"`
	// Degraded lists the current restrictions of the node, as in /readyz?verbose.
	Degraded []string `json:"degraded"`
}

// PolicyMatch is a policy that matches an agent's name.
type PolicyMatch struct {
	Name    string `json:"name"`
	Match   string `json:"match"` // the pattern; empty for a policy with exactly the name of the agent
	InForce bool   `json:"in_force"`
	Reason  string `json:"reason"`
}

// LastDenial is the last denial of the agent on this node, and when the same request passes.
type LastDenial struct {
	At           string `json:"at"`
	AgeMS        int64  `json:"age_ms"`
	Tokens       int64  `json:"tokens"`    // requested
	Remaining    int64  `json:"remaining"` // remaining at that time
	Policy       string `json:"policy"`    // the limit that denied, as in Decision.Binding
	RetryAfterMS int64  `json:"retry_after_ms"`
	// Cause names the rule that denied, such as "budget". Detail is the message that the caller got, if any.
	Cause  string `json:"cause,omitempty"`
	Detail string `json:"detail,omitempty"`
	// Pool is set if the limits allowed the call, and this pool had no room.
	Pool string `json:"pool,omitempty"`
	// FromEpisode reports that only the time, the limit, the cause and the count are known.
	FromEpisode bool `json:"from_episode,omitempty"`
	// Count is the number of denials that the node remembers.
	Count uint64 `json:"count"`
	// Passes is whether the same request would pass now, and PassesInMS when it would, without other consumption. Both are
	// absent if the limit that denied does not decide now.
	Passes     *bool  `json:"passes,omitempty"`
	PassesInMS *int64 `json:"passes_in_ms,omitempty"`
}
