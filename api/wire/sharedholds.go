package wire

import "encoding/json"

// The bounds of a SharedRequest.
const (
	MaxSharedCalls = 64
	MaxSharedBytes = 256 << 10
)

// SharedRequest is the body of POST /v1/hold-batch. It carries unrelated reservations and final
// settlements of one client, which then pay for one HTTP request together.
type SharedRequest struct {
	Calls []SharedCall `json:"calls"`
}

// SharedCall has the parts of the request that would make the call alone. They are the same byte
// for byte, so that such a request can repeat the call.
type SharedCall struct {
	// Path is /v1/agents/{agent}/reservations or /v1/reservations/{id}/settle.
	Path string `json:"path"`
	// Key is the idempotency key, which a reservation needs and a settlement does not have.
	Key  string          `json:"key,omitempty"`
	Body json.RawMessage `json:"body"`
}

// SharedResponse has a result for each call of a SharedRequest, in the same order.
type SharedResponse struct {
	Results []SharedResult `json:"results"`
}

// SharedResult is the response to one call, unless it is deferred.
type SharedResult struct {
	Status int             `json:"status,omitempty"`
	Body   json.RawMessage `json:"body,omitempty"`
	// RateLimit and RateLimitPolicy are the header fields of these names. Only a reservation has them.
	RateLimit       string `json:"ratelimit,omitempty"`
	RateLimitPolicy string `json:"ratelimit_policy,omitempty"`
	// Deferred asks the client to send the call alone.
	Deferred bool `json:"deferred,omitempty"`
}
