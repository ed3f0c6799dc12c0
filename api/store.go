package api

import (
	"context"
	"time"
)

// Store is the key-value store and its change stream. Reads are local; writes return after the change is on disk.
type Store interface {
	// GetKey errors: ErrNotFound (also for expired and deleted keys).
	GetKey(ctx context.Context, tenant, key string) (Record, error)
	// ListKeys returns records ordered by key; Value is filled only when values is true, Size always.
	ListKeys(ctx context.Context, p Page, values bool) (keys []Listed, more bool, err error)
	// PutKey stores a register. Errors: what Cond returned, ErrConflict (the key is a counter), ErrUnavailable.
	PutKey(ctx context.Context, p Put) (Written, error)
	// DeleteKey deletes a register or a counter. Errors: ErrNotFound, what cond returned, ErrUnavailable.
	DeleteKey(ctx context.Context, tenant, key string, cond Condition) error
	// IncrementKey adds to a counter, creating it at 0, and returns the value this node then sees. Errors: ErrConflict
	// (the key is a register), ErrInvalid (the counter would overflow), ErrUnavailable.
	IncrementKey(ctx context.Context, tenant, key string, by int64) (int64, error)
	// BatchKeys applies ops in order, each on its own, waits once for the disk, and fills out, which has the length of ops.
	// It returns at most MaxBatchAnswer bytes of values; a get beyond that fails alone, with ErrTooLarge. The error is for
	// the batch as a whole: ErrUnavailable.
	BatchKeys(ctx context.Context, tenant string, ops []Operation, out []Outcome) error
	// WatchKeys sends the changes of the keys with the prefix: at least once, in order per key, and with quick successive
	// changes of a key merged into the last. An empty token starts with the next change; the token of an earlier Change or
	// Subscription resumes after it on any node, if necessary with a Reset. A reader whose channel was closed resumes with
	// its last token. The subscription ends with ctx. Errors: ErrInvalid (token), ErrUnavailable (too many watchers).
	WatchKeys(ctx context.Context, tenant, prefix, token string) (Subscription, error)
}

// Record is one key with its value.
type Record struct {
	Key         string
	Counter     bool
	Number      int64 // value of a counter
	HasFraction bool  // Value is the text of a counter with a fraction; Counter is then false
	Set         bool
	Members     []string // of a set, in the order of their addition
	Value       []byte
	ContentType string
	Version     string // of a register; "" for a counter or a set, which have none
	ExpiresAt   int64  // unix ms, 0 = never
}

// Listed is a Record of a listing. Size is the length of the value, which the listing may omit.
type Listed struct {
	Record
	Size int
	// Ended marks a key that does not exist any more. It is the last item of a page that ends early, because it has passed over many
	// such keys. The next page begins after it.
	Ended bool
}

// Put is a register to write.
type Put struct {
	Tenant      string
	Key         string
	Value       []byte // the backend may keep it
	ContentType string
	TTL         time.Duration // 0 = no expiry
	Cond        Condition
}

// Operation is one operation of a batch. Op (wire.Op…) determines which fields are used.
type Operation struct {
	Op  string
	Put Put   // Key for all; the rest for put; Cond for put and delete
	By  int64 // increment
}

// Outcome is the result of an Operation. Err has the kinds that the single call returns.
type Outcome struct {
	Record  Record // of a get or an increment
	Written Written
	Err     error
}

// Change is one event of a change stream.
type Change struct {
	Token   string // resumes after this change: opaque, printable ASCII without spaces; "" = use the previous token
	Reset   bool   // the stream restarts: discard all known keys; the current content of every watched key follows
	Synced  bool   // the stream has caught up with the store for the first time; there is no Record
	Deleted bool   // Record has only the key
	Record  Record
}

// Subscription is an open change stream.
type Subscription struct {
	Token   string        // resumes at the start of this subscription
	Changes <-chan Change // bounded; closed when ctx ends, the node stops, or the reader was too slow
	Sent    func()        // if set, called when the client has taken all changes received so far
}
