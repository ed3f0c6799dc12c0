package storage

// Reader reads an ordered byte map.
type Reader interface {
	// Get appends the value of key to buf. If there is none, found is false and buf is returned
	// unchanged.
	Get(key, buf []byte) (val []byte, found bool, err error)
	// Scan visits lower <= key < upper in ascending order until fn returns false; a nil upper
	// means no upper bound. It reads a snapshot taken at the call. k and v are valid only until
	// fn returns.
	Scan(lower, upper []byte, fn func(k, v []byte) (more bool)) error
}

// Snapshot is a Reader of one point in time. It keeps superseded data on the disk until it is
// closed.
type Snapshot interface {
	Reader
	Close() error
}

// Engine is the ordered byte map below a Store: Pebble in production, Memory in the simulator.
// All methods are safe for concurrent use, except for Close, which must be the last call.
type Engine interface {
	Reader
	// Apply makes all operations of b visible at once, or none. With sync it returns after
	// everything applied so far is durable. Without sync, a crash may lose the batch, but never
	// an earlier batch while this one survives.
	//
	// The caller may Reset and reuse the batch afterwards, also after an error.
	Apply(b *Batch, sync bool) error
	Snapshot() (Snapshot, error)
	Close() error
}
