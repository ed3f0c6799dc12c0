package rating

// Event is a usage event: what one call of a model used. It counts once in the cluster, however often and at however many
// nodes it is reported under its ID.
type Event struct {
	EventID string `json:"event_id"`
	Agent   string `json:"agent"`
	Model   string `json:"model"`
	Usage
	OccurredAt UnixMS `json:"occurred_at,omitzero"` // 0 = when it is first reported
	// Consume also takes the tokens, the requests and the price of the event from the limits of the agent, into debt if
	// necessary, since the call has already happened. Session is the session of the call, for limits and statements.
	Consume bool   `json:"consume,omitempty"`
	Session string `json:"session,omitempty"`
	// Tag is a label of the caller's choice, such as a project, by which statements can group usage.
	Tag string `json:"tag,omitempty"`
}
