package api

import (
	"context"
	"time"
)

// Bounds of the key-value store. A call above one of them fails with ErrTooLarge and has no effect.
const (
	MaxSetBytes       = 1 << 20 // of all members of a set
	MaxMemberBytes    = 64 << 10
	MaxPrefixDeletion = 10_000 // keys
)

// Transactor runs transactions on the keys of one tenant, on this node.
type Transactor interface {
	// Transact calls fn, and applies all of its writes, or none if it returns an error. No other write of the tenant on this node
	// comes in between; other tenants proceed. It does not wait for the disk. Errors: that of fn, ErrUnavailable, quotas.
	//
	// If fn changes a key for which this node has forwarded a write, Transact discards the changes,
	// waits for that write, and calls fn again.
	Transact(tenant string, fn func(Transaction) error) (Commit, error)
	// AwaitCommit returns when a transaction, and all with a smaller Commit, are on disk. Errors: ErrUnavailable.
	AwaitCommit(ctx context.Context, c Commit) error
}

// Viewer runs transactions that only read.
type Viewer interface {
	// View is Transact for a function that writes nothing, and delays no write. If a write changes what fn has read, View calls fn
	// again, twice at most. The views of one tenant run one at a time.
	View(tenant string, fn func(Transaction) error) error
}

// Commit names the flush that stores a transaction. It is 0 if the transaction wrote nothing.
type Commit uint64

// Transaction reads and writes keys, and sees its own writes. A method that fails has no effect, and the transaction may continue.
// Times are unix ms, and 0 is never. The transaction keeps keys and values, so the caller must not reuse their memory.
type Transaction interface {
	// Now is the one reading of the clock.
	Now() time.Time
	// Get reads a key. It leaves out the members of a set.
	Get(key string) (r Record, found bool, err error)
	// Set replaces a key of any type with bytes. On a cluster, a whole number with an expiry begins a counter that all nodes share
	// if Get has found the key absent.
	Set(key string, value []byte, expiresAt int64) error
	// Increment adds to a counter or to a value that is a whole number. Errors: ErrConflict (another type), ErrInvalid (overflow).
	Increment(key string, by int64) (int64, error)
	// IncrementDecimal is Increment for a number in decimal notation, which it rounds to twelve places. It returns the text of the sum.
	IncrementDecimal(key string, by []byte) (sum string, err error)
	// AdjustCounter brings a counter to a number by adding the difference, and keeps its expiry. It
	// reports false, and changes nothing, if the key is no counter or cannot take the difference.
	AdjustCounter(key string, to int64) (done bool, err error)
	// CountOnce states that a part of the increments of a new counter is its first number, which counts once if several nodes begin
	// the counter at the same time.
	CountOnce(key string, number int64) error
	// Expire sets or removes the expiry; a time that has passed deletes the key. It also applies to a key that has not arrived yet.
	Expire(key string, at int64) (found bool, err error)
	// Delete deletes a key, also one that has not arrived yet.
	Delete(key string) (found bool, err error)
}

// Session is the context of one request to the store. Calls that receive it, or a context derived from it, move its position.
type Session interface {
	context.Context
	// Position covers the positions with which the session began, and all that its calls have read and written. It is never empty.
	// Commas separate its items, which have the form NAME.NUMBER; of two items with one name, the higher number (base 36) covers both.
	Position() string
	// WantReplicas announces the argument of a later AwaitReplicas to the deciding nodes of conditional writes.
	// Such a write needs most voters, unless want is 1.
	WantReplicas(want Replicas)
	// Decided returns the value of wire.HeaderDecided, or "" if no write needed a deciding node.
	Decided() string
}

// Replicas is a number of nodes, this one included, or one of the constants below.
type Replicas int

// Numbers of nodes that depend on the size of the cluster.
const (
	ReplicasMajority Replicas = -1
	ReplicasAll      Replicas = -2
)

// Sessions orders the requests of one client across nodes.
type Sessions interface {
	// BeginSession returns when this node has reached a position, or several that commas join. after may be empty.
	// Errors: ErrInvalid (no position), ErrUnavailable (not reached within a bounded wait).
	BeginSession(ctx context.Context, after string) (Session, error)
	// CheckReplicas returns ErrInvalid if the cluster has fewer members than want, and ErrUnavailable if fewer are alive. Call it
	// before the write.
	CheckReplicas(want Replicas) error
	// AwaitReplicas waits until want nodes have on disk what this node has written so far, and returns how many do. After patience
	// (0 = 5 seconds), it returns their number with ErrUnavailable; the writes stay.
	AwaitReplicas(ctx context.Context, want Replicas, patience time.Duration) (have int, err error)
	// FetchMajority returns when this node has each write that a majority had confirmed at the time
	// of the call. Errors: ErrUnavailable.
	FetchMajority(ctx context.Context) error
}

// Keyspace has the calls of the key-value store that Store lacks. All return after the change is on disk.
type Keyspace interface {
	// ExpireKey sets when a key of any type expires; the zero time is never. Errors: ErrNotFound (it applies nevertheless).
	ExpireKey(ctx context.Context, tenant, key string, at time.Time) error
	// AddMembers adds to a set, which it creates, and returns how many members were new. A ttl above 0 also sets the expiry.
	// Errors: ErrConflict (another type), ErrTooLarge.
	AddMembers(ctx context.Context, tenant, key string, members []string, ttl time.Duration) (added int, err error)
	// RemoveMembers removes from a set, and returns how many members it had. Errors: ErrConflict (another type).
	RemoveMembers(ctx context.Context, tenant, key string, members []string) (removed int, err error)
	// DeleteKeys deletes the keys with a prefix. With a limit, it deletes at most that many, and reports whether more are left.
	// With the limit 0, it deletes all. Errors: ErrTooLarge (more than MaxPrefixDeletion).
	DeleteKeys(ctx context.Context, tenant, prefix string, limit int) (deleted int, more bool, err error)
	// WatchContent is WatchKeys without a token, but begins with a Reset and the present content.
	WatchContent(ctx context.Context, tenant, prefix string) (Subscription, error)
	// BatchKeysOnce is BatchKeys for a call with an idempotency key, after BeginOnce. It calls answer when out is filled, stores
	// the result in the same flush as the writes, and sets o.Kept. It keeps nothing if answer returns nil.
	BatchKeysOnce(ctx context.Context, o *Once, ops []Operation, out []Outcome, answer func() []byte) error
}
