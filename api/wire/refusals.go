package wire

// Episode is a series of denials of one agent, by one limit and for one cause. It ends after 15
// minutes without a denial. The cause "expired" stands for reservations that were never settled.
type Episode struct {
	Limit string `json:"limit,omitempty"` // as in Decision.Binding; empty if no limit has denied
	Cause string `json:"cause"`
	First Time   `json:"first"`
	Last  Time   `json:"last"`
	Count uint64 `json:"count"`
	// Tokens and Money are what the expired reservations were charged.
	Tokens int64  `json:"tokens,omitempty"`
	Money  string `json:"money,omitempty"`
}

// Refusals answers GET /v1/refusals: the calls that all nodes have refused in the last five minutes.
type Refusals struct {
	// Calls counts the refused calls of all tenants by cause. Only a caller that may view the cluster gets it.
	Calls map[string]uint64 `json:"calls,omitempty"`
	// Limits lists what has denied the agents of the caller's tenant, with the most agents first.
	Limits []DenyingLimit `json:"limits"`
	// EndedKeys lists the revoked and expired keys of the tenant that are still in use.
	EndedKeys []EndedKey `json:"ended_keys"`
	// Unanswered names the nodes whose refusals are missing.
	Unanswered []string `json:"unanswered,omitempty"`
}

// DenyingLimit is a limit that has recently denied calls for one cause.
type DenyingLimit struct {
	Limit string `json:"limit,omitempty"`
	Cause string `json:"cause"`
	// Agents is the number of denied agents. Above 100, it is a lower bound.
	Agents int `json:"agents"`
	// Example is one of these agents.
	Example string `json:"example"`
	Since   Time   `json:"since"`
	Last    Time   `json:"last"`
}

// EndedKey is a revoked or expired API key with which somebody still calls.
type EndedKey struct {
	ID    string `json:"id"`
	Name  string `json:"name,omitempty"`
	Cause string `json:"cause"` // revoked_key or expired_key
	Calls uint64 `json:"calls"`
	Since Time   `json:"since"`
	Last  Time   `json:"last"`
}
