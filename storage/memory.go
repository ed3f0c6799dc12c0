package storage

import (
	"bytes"
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
)

// Memory is an Engine for simulations and tests that crashes like a disk: Crash discards
// batches that were applied without sync. Creating, copying and crashing a Memory is very
// cheap.
type Memory struct {
	mu        sync.Mutex
	visible   sortedMap // what readers see
	durable   sortedMap // what survives a crash
	unsynced  [][]byte  // batches on top of durable, oldest first
	fault     Fault
	corrupted []byte // see CorruptKey
	ops       int
	failed    error // permanent: ErrFailed after a failed write, or ErrClosed
}

var _ Engine = (*Memory)(nil)

// NewMemory returns an empty engine.
func NewMemory() *Memory { return new(Memory) }

// Op is one call of a Memory engine, passed to a Fault.
type Op struct {
	Kind OpKind
	N    int // position among all calls of this engine, from 1
	Sync bool
}

// OpKind is the kind of an Op.
type OpKind byte

// The operations that a Fault can fail.
const (
	OpGet OpKind = iota
	OpScan
	OpApply
	OpSnapshot
)

// Fault returns the error of an operation, or nil to let it pass. If an Apply fails with
// ErrFull (or an error that wraps it), the engine rejects the batch and changes nothing. Any
// other error of Apply means a partial write: the engine returns ErrFailed until Crash opens it
// again, and the batch may or may not survive.
type Fault func(Op) error

// FailNth is a Fault that fails the n-th call from now, counted from 1.
func FailNth(n int, err error) Fault {
	return func(Op) error {
		if n--; n == 0 {
			return err
		}
		return nil
	}
}

// Inject sets a Fault; nil removes it.
func (m *Memory) Inject(f Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fault = f
}

// Get implements Engine.
func (m *Memory) Get(key, buf []byte) (val []byte, found bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.begin(OpGet, false); err != nil {
		return buf, false, err
	}
	return (&memorySnapshot{m.visible, m.corrupted}).Get(key, buf)
}

// Scan implements Engine.
func (m *Memory) Scan(lower, upper []byte, fn func(k, v []byte) bool) error {
	m.mu.Lock()
	err := m.begin(OpScan, false)
	view := memorySnapshot{m.visible.snapshot(), m.corrupted} // fn runs without the lock and may write
	m.mu.Unlock()
	if err != nil {
		return err
	}
	return view.Scan(lower, upper, fn)
}

// Apply implements Engine.
func (m *Memory) Apply(b *Batch, sync bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	fault := m.begin(OpApply, sync)
	if m.failed != nil || errors.Is(fault, ErrFull) {
		return fault
	}
	repr, err := b.encode()
	if err != nil {
		return err
	}
	repr = bytes.Clone(repr) // one allocation; the map's entries share it
	m.unsynced = append(m.unsynced, repr)
	if fault != nil {
		m.failed = fmt.Errorf("storage: %w: %w", ErrFailed, fault)
		return m.failed
	}
	if err := applyRepr(&m.visible, repr); err != nil {
		return err
	}
	if sync {
		m.durable, m.unsynced = m.visible.snapshot(), nil
	}
	return nil
}

// Snapshot implements Engine.
func (m *Memory) Snapshot() (Snapshot, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.begin(OpSnapshot, false); err != nil {
		return nil, err
	}
	return &memorySnapshot{m.visible.snapshot(), m.corrupted}, nil
}

// Close implements Engine. As with a disk, Crash and Clone can open the data again.
func (m *Memory) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failed == nil {
		m.durable, m.unsynced = m.visible.snapshot(), nil
		m.failed = fmt.Errorf("storage: %w", ErrClosed)
	}
	return nil
}

// Unsynced is the number of batches that a crash could discard.
func (m *Memory) Unsynced() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.unsynced)
}

// Crash ends this engine and returns the engine after the crash, with everything that was
// durable and the oldest keep(unsynced) unsynced batches, because a prefix of the log may have
// reached the disk. A nil keep keeps none.
func (m *Memory) Crash(keep func(unsynced int) int) *Memory {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	if keep != nil {
		n = min(max(keep(len(m.unsynced)), 0), len(m.unsynced))
	}
	state := m.durable.snapshot()
	for _, repr := range m.unsynced[:n] {
		// Cannot fail: the batch was applied before, or was complete when the fault occurred.
		if err := applyRepr(&state, repr); err != nil {
			panic(err)
		}
	}
	if m.failed == nil {
		m.failed = fmt.Errorf("storage: crashed: %w", ErrClosed)
	}
	return &Memory{visible: state.snapshot(), durable: state, corrupted: m.corrupted}
}

// Clone returns an engine with the visible state of this one, all of it durable, like a backup
// or a copied data directory.
func (m *Memory) Clone() *Memory {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &Memory{visible: m.visible.snapshot(), durable: m.visible.snapshot(), corrupted: m.corrupted}
}

// CorruptKey damages the block of a key, in this engine and in those that Crash and Clone
// create from it: reading the key fails with a checksum error. nil repairs the damage.
func (m *Memory) CorruptKey(key []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.corrupted = key
}

// Keys returns all keys, in order.
func (m *Memory) Keys() (keys [][]byte) {
	m.mu.Lock()
	view := m.visible.snapshot()
	m.mu.Unlock()
	view.scan(nil, nil, func(k, _ []byte) bool {
		keys = append(keys, k)
		return true
	})
	return keys
}

// begin counts an operation and returns the error of the Fault.
func (m *Memory) begin(kind OpKind, sync bool) error {
	if m.failed != nil {
		return m.failed
	}
	m.ops++
	if m.fault == nil {
		return nil
	}
	return m.fault(Op{Kind: kind, N: m.ops, Sync: sync})
}

func (m *Memory) usable() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.failed
}

// applyRepr applies a batch; the map retains parts of repr.
func applyRepr(m *sortedMap, repr []byte) error {
	r := batchrepr.Read(repr)
	for {
		kind, key, val, ok, err := r.Next()
		if err != nil {
			return fmt.Errorf("storage: batch: %w", err)
		}
		if !ok {
			return nil
		}
		switch kind {
		case pebble.InternalKeyKindSet:
			m.set(key, val)
		case pebble.InternalKeyKindDelete:
			m.delete(key)
		case pebble.InternalKeyKindRangeDelete:
			m.deleteRange(key, val)
		}
	}
}
