package wire

import "github.com/openclaw/clawd/rating"

// MessageBatch is the record of a batch of calls at a provider. It lets another sidecar than the one that has sent the batch bill
// its results.
type MessageBatch struct {
	// Reservation is the ID of the hold of the batch, and Agent the agent of that hold.
	Reservation string `json:"reservation"`
	Agent       string `json:"agent"`
	// Ended reports that Usage and Tools are what the results state. Before that, they are estimates.
	Ended bool `json:"ended,omitempty"`
	// The remaining fields are as in SettleRequest.
	Usage    HoldUsage      `json:"usage"`
	Tools    rating.ToolUse `json:"tools,omitzero"`
	Provider string         `json:"provider,omitempty"`
	Host     string         `json:"host,omitempty"`
	Free     bool           `json:"free,omitempty"`
}
