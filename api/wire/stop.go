package wire

// Limits of stops.
const (
	MaxReasonBytes = 512
	// DefaultStopReason is the reason of a stop without one.
	DefaultStopReason = "stopped by an operator"
)

// Stop keeps an agent, or all agents that a pattern matches, from beginning calls. Reason is in every denial that they get.
type Stop struct {
	Agent     string `json:"agent"` // name or pattern
	Reason    string `json:"reason"`
	StoppedAt Time   `json:"stopped_at"`
	StoppedBy string `json:"stopped_by,omitempty"` // prefix of the caller's API key, as in the audit log
	// Team reports that Agent names a team, whose members are stopped.
	Team bool `json:"team,omitempty"`
	// RemovalAt is set if the stop is a suspension, which removes the person then.
	RemovalAt Time `json:"removal_at,omitzero"`
	// Effect says whom a new stop affects, unless that is just the agent with the name.
	Effect Effect `json:"effect,omitzero"`
}

// StopRequest is the optional body of POST /v1/agents/{agent}/stop.
type StopRequest struct {
	Reason string `json:"reason,omitempty"`
}

// ResumeResponse answers POST /v1/agents/{agent}/resume.
type ResumeResponse struct {
	Agent   string `json:"agent"`
	Resumed bool   `json:"resumed"`
	// Effect says what still denies the calls, if anything does.
	Effect Effect `json:"effect,omitzero"`
}

// StopList answers GET /v1/stops, ordered by agent.
type StopList struct {
	Stops []Stop `json:"stops"`
	Next  string `json:"next,omitempty"`
}
