package wire

import "time"

// TurnState is where a model call stands in the queue of its pool.
type TurnState string

// The states. A caller sends the first three, and a node answers with any.
const (
	TurnWaiting TurnState = "waiting"
	TurnRunning TurnState = "running"
	TurnEnded   TurnState = "ended"
	TurnBusy    TurnState = "busy"    // the call cannot start in time
	TurnNoPool  TurnState = "no_pool" // the call needs no turn
)

// A caller repeats its Turn every TurnRenewal. After TurnLease without one, the call counts as ended.
const (
	TurnRenewal = 2 * time.Second
	TurnLease   = 8 * time.Second
)

// Turn is the whole state of a model call in a pool. The caller sends it to any node whenever it changes.
type Turn struct {
	// ID is chosen by the caller, and differs between the calls of an agent.
	ID    string    `json:"id"`
	State TurnState `json:"state"`
	// Wait is the parameter wait_ms. The node delays the answer TurnWaiting so long, up to TurnRenewal.
	Wait time.Duration `json:"-"`
	// Counts is HeaderTurnCounts.
	Counts   bool   `json:"-"`
	Upstream string `json:"upstream,omitempty"`
	Model    string `json:"model,omitempty"`
	Stream   bool   `json:"stream,omitempty"`
	// The tokens are an estimate of the input until the call ends, and then what it has used. The
	// input does not include tokens that the server had cached.
	InputTokens  int64 `json:"input_tokens,omitempty"`
	OutputTokens int64 `json:"output_tokens,omitempty"`
	// Bytes is the memory that the call occupies in a proxy while it waits.
	Bytes int64 `json:"bytes,omitempty"`

	// Generating states that the first token of a stream has arrived.
	Generating bool `json:"generating,omitempty"`
	// Status is the status of the upstream's answer.
	Status int `json:"status,omitempty"`
	// Headers are the answer's Retry-After and its headers with "ratelimit" in their names, in lower case.
	Headers map[string]string `json:"headers,omitempty"`
}

// HeaderTurnCounts, with the value "true", is for a model call that gets its hold before its turn, and
// that the pool can therefore still refuse. On the reservation, it keeps the node from counting the
// call as allowed. On the turn, it makes the node count the call when the turn begins.
const HeaderTurnCounts = "Clawd-Turn-Counts"

// TurnAnswer is the answer to a Turn.
type TurnAnswer struct {
	State TurnState `json:"state"`
	Pool  string    `json:"pool,omitempty"`
	// Detail and RetryAfterMS explain TurnBusy.
	Detail       string `json:"detail,omitempty"`
	RetryAfterMS int64  `json:"retry_after_ms,omitempty"`
}

// PoolQueue is the state of a pool that has an upstream.
type PoolQueue struct {
	// Node keeps the queue.
	Node string `json:"node"`
	// Slots and the quotas are the sums over Models, within what it states. 0 = no limit is known.
	Slots             int     `json:"slots"`
	TokensPerMinute   float64 `json:"tokens_per_minute"`
	RequestsPerMinute float64 `json:"requests_per_minute"`
	// KeepsRoom reports that a light user is expected, for whom a slot stays free.
	KeepsRoom bool `json:"keeps_room"`
	// LearnedSlots is set if the pool has LearnSlots. Slots includes its slots.
	LearnedSlots *LearnedSlots `json:"learned_slots,omitempty"`
	// LimitsNothing reports that the pool has had requests of middlewares in the last 15 minutes, and
	// lets all of them pass, because it neither states a capacity nor learns one.
	LimitsNothing bool `json:"limits_nothing,omitempty"`
	QueuedCalls
	// These count since the node has had the queue.
	Started       uint64  `json:"started"`
	Refused       uint64  `json:"refused"`  // by the pool
	Rejected      uint64  `json:"rejected"` // by the upstream, with 429 or 503
	WaitedSeconds float64 `json:"waited_seconds"`
	// Agents are those with the most calls at present.
	Agents []QueuedAgent `json:"agents"`
	// Models has what the pool has learned about each model.
	Models []QueuedModel `json:"models,omitempty"`
}

// LearnedSlots is the present limit for the requests of middlewares.
type LearnedSlots struct {
	Slots int `json:"slots"` // 0 = no limit yet
	// Reason says why the slots have last changed: starting, watching, overload, measuring, measured,
	// raised or lowered. Detail says so in words.
	Reason string `json:"reason"`
	Detail string `json:"detail"`
}

// QueuedModel is a model in a pool. A limit of 0 means that none is known.
type QueuedModel struct {
	Model                 string  `json:"model"`
	Slots                 int     `json:"slots"`
	KeepsRoom             bool    `json:"keeps_room"`
	TokensPerMinute       float64 `json:"tokens_per_minute"`
	InputTokensPerMinute  float64 `json:"input_tokens_per_minute"`
	OutputTokensPerMinute float64 `json:"output_tokens_per_minute"`
	RequestsPerMinute     float64 `json:"requests_per_minute"`
	Running               int     `json:"running"`
	Waiting               int     `json:"waiting"`
}

// QueuedCalls counts the present calls of a pool, or of one agent in it.
type QueuedCalls struct {
	Running       int   `json:"running"`
	Waiting       int   `json:"waiting"`
	LongestWaitMS int64 `json:"longest_wait_ms"`
}

// QueuedAgent is an agent with calls in a pool.
type QueuedAgent struct {
	Agent string `json:"agent"`
	Team  string `json:"team,omitempty"`
	QueuedCalls
}
