package wire

import "time"

// Limits of the store.
const (
	MaxKeyBytes        = 1 << 10
	MaxValueBytes      = 1 << 20
	MaxBatchOperations = 1000
	// MaxKVBatchBytes bounds the body of a batch, and of a change of a set. It fits the largest value in its largest encoding: JSON has six
	// bytes for a control character.
	MaxKVBatchBytes = 8 << 20
)

// Header fields of session guarantees. A position is a list of items NAME.NUMBER with commas between them. To join two positions,
// keep the larger number of each name; the numbers have no leading zeros, so they compare by length and then as text.
const (
	// HeaderPosition is in every response of the store. It covers what the response depends on, and the HeaderAfter of the request.
	HeaderPosition = "Clawd-Position"
	// HeaderAfter makes a request wait until its node has reached a position.
	HeaderAfter = "Clawd-After"
)

// Values of the parameter replicas, besides a number of nodes.
const (
	ReplicasMajority = "majority"
	ReplicasAll      = "all"
)

// The longest times for which a request to the store waits for other nodes.
const (
	MaxPositionWait = time.Second
	MaxReplicasWait = 5 * time.Second
)

// ContentTypeSet marks a set. A set reads like a register whose value is the JSON array of its members, so that programs which know
// only registers and counters can list and watch every key.
const ContentTypeSet = "application/vnd.clawd.set+json"

// Kinds of a key.
const (
	KindRegister = "register"
	KindCounter  = "counter"
)

// Counter answers a GET of a counter and an increment.
type Counter struct {
	Key   string `json:"key"`
	Value int64  `json:"value"`
}

// IncrementRequest is the body of POST /v1/kv/{key}/increment. An empty body adds one.
type IncrementRequest struct {
	By         *int64 `json:"by,omitempty"`          // may be negative, not 0; nil = 1
	TTLSeconds *int64 `json:"ttl_seconds,omitempty"` // sets the expiry if the counter has none
}

// MembersRequest is the body of POST /v1/kv/{key}/add and /remove.
type MembersRequest struct {
	Members    []string `json:"members"`
	TTLSeconds *int64   `json:"ttl_seconds,omitempty"` // add: also sets the expiry of the set
}

// SetChange answers an addition to a set or a removal from it.
type SetChange struct {
	Key     string `json:"key"`
	Changed int    `json:"changed"` // members that were added or removed
}

// ExpireRequest is the body of POST /v1/kv/{key}/expire.
type ExpireRequest struct {
	TTLSeconds int64 `json:"ttl_seconds"`
}

// DeletedKeys answers DELETE /v1/kv.
type DeletedKeys struct {
	Deleted int  `json:"deleted"`
	More    bool `json:"more"` // keys with the prefix remain: repeat the request
}

// Value is the content of a key in JSON. Exactly one field is set: Counter for counters; for registers Text if the bytes are
// valid UTF-8, else Base64 (standard alphabet, padded).
type Value struct {
	Text    *string `json:"value,omitempty"`
	Base64  *string `json:"value_base64,omitempty"`
	Counter *int64  `json:"counter,omitempty"`
}

// KeyInfo is an entry of a listing. With ?values=1, it includes the value.
type KeyInfo struct {
	Key         string `json:"key"`
	Kind        string `json:"kind"` // "register" or "counter"
	ContentType string `json:"content_type,omitempty"`
	Size        int    `json:"size,omitempty"` // bytes of a register
	ETag        string `json:"etag,omitempty"` // with its quotes, as in the header
	ExpiresAt   string `json:"expires_at,omitempty"`
	Value
}

// KeyList answers GET /v1/kv, ordered by key.
type KeyList struct {
	Keys []KeyInfo `json:"keys"`
	Next string    `json:"next,omitempty"`
}

// Operations of a batch.
const (
	OpGet       = "get"
	OpPut       = "put"
	OpDelete    = "delete"
	OpIncrement = "increment"
)

// KVBatchRequest is the body of POST /v1/kv. Operations are applied in order. One that fails does
// not affect the others.
type KVBatchRequest struct {
	Operations []KVOperation `json:"operations"`
}

// KVOperation is one operation of a batch.
type KVOperation struct {
	Op          string  `json:"op"`
	Key         string  `json:"key"`
	Text        *string `json:"value,omitempty"`        // put: UTF-8 content …
	Base64      *string `json:"value_base64,omitempty"` // … or bytes; exactly one of the two
	ContentType string  `json:"content_type,omitempty"` // put
	TTLSeconds  *int64  `json:"ttl_seconds,omitempty"`  // put, increment
	By          *int64  `json:"by,omitempty"`           // increment
	IfMatch     string  `json:"if_match,omitempty"`     // put, delete: as the header
	IfNoneMatch string  `json:"if_none_match,omitempty"`
}

// KVBatchResponse answers a batch, results in the order of the operations.
type KVBatchResponse struct {
	Results []KVResult `json:"results"`
}

// KVResult is the result of one operation: the status that the same request would get alone, and the value of a get or an
// increment, or the problem.
type KVResult struct {
	Key         string   `json:"key"`
	Status      int      `json:"status"`
	ContentType string   `json:"content_type,omitempty"`
	ETag        string   `json:"etag,omitempty"`
	ExpiresAt   string   `json:"expires_at,omitempty"`
	Problem     *Problem `json:"problem,omitempty"`
	Value
}

// Events of the change stream.
const (
	// EventOpen is the first event. Its ID resumes at the start of the stream.
	EventOpen = "open"
	// EventPut reports a new value.
	EventPut = "put"
	// EventDelete reports that the key was deleted or has expired.
	EventDelete = "delete"
	// EventReset reports that the stream cannot resume at the requested position. The current value of every key follows as a
	// put event. Keys that do not follow no longer exist.
	EventReset = "reset"
	// EventSynced reports that the present content has been sent. Only a stream with ?initial has it, once for each connection.
	EventSynced = "synced"
)

// HeaderHeartbeat, with any value, asks a change stream for a heartbeat every HeartbeatInterval.
// Each heartbeat is a comment with the state of the node, such as ": current". The response has the
// state in the same header, also for a HEAD.
const HeaderHeartbeat = "Clawd-Heartbeat"

// HeartbeatInterval is the time between two heartbeats with a state.
const HeartbeatInterval = time.Second

// States of a node in a heartbeat.
const (
	// HeartbeatCurrent states that the node hears from a majority, and can store its changes.
	HeartbeatCurrent = "current"
	// HeartbeatStale states that the stream may lack changes which another node has.
	HeartbeatStale = "stale"
)

// Event is the data of a server-sent event, whose ID is the token to resume from.
type Event struct {
	Key         string `json:"key,omitempty"`
	Kind        string `json:"kind,omitempty"`
	ContentType string `json:"content_type,omitempty"`
	ETag        string `json:"etag,omitempty"`
	ExpiresAt   string `json:"expires_at,omitempty"`
	Value
}

// HeaderDecided is in the response to a conditional write in a cluster. It has one of the values below.
const HeaderDecided = "Clawd-Decided"

const (
	// DecidedByCluster states that the deciding node of each key has checked its condition.
	DecidedByCluster = "cluster"
	// DecidedLocally states that the node cannot reach a deciding node. The condition of a
	// write with replicas=1 can then have several winners.
	DecidedLocally = "local"
)
