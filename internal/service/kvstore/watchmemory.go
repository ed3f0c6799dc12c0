package kvstore

import (
	"context"
	"sync"
)

// watchMemory bounds the memory of change streams whose clients read slowly. A stream that needs more waits until others have
// sent their changes. The server disconnects clients that do not read.
type watchMemory struct {
	limit int

	mu    sync.Mutex
	used  int
	freed chan struct{} // closed and replaced when memory is released
}

const (
	// defaultWatchMemory is the limit of one node.
	defaultWatchMemory = 64 << 20
	// smallBatch is the memory that every stream has in addition to the limit, so that fast clients do not wait for slow ones.
	smallBatch = 64 << 10
	// readAhead is the memory that a stream needs to read a batch of unknown size from the store: the batch, the largest
	// value, and both as events.
	readAhead = 4 << 20
)

func newWatchMemory(limit int) *watchMemory {
	return &watchMemory{limit: limit, freed: make(chan struct{})}
}

// take waits for memory. A stream that uses all of the used memory always gets more.
func (m *watchMemory) take(ctx context.Context, bytes int, held func() int) error {
	for {
		m.mu.Lock()
		if m.used+bytes <= m.limit || m.used == held() {
			m.used += bytes
			m.mu.Unlock()
			return nil
		}
		freed := m.freed
		m.mu.Unlock()
		select {
		case <-freed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (m *watchMemory) give(bytes int) {
	if bytes == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.used -= bytes
	close(m.freed)
	m.freed = make(chan struct{})
}

// streamMemory is the memory of one change stream: the batch that is being delivered, and delivered changes that the client
// has not received yet.
type streamMemory struct {
	of *watchMemory

	mu        sync.Mutex
	batch     int
	delivered int
}

// reading takes memory before a batch is read from the store.
func (s *streamMemory) reading(ctx context.Context) error { return s.hold(ctx, readAhead) }

func (s *streamMemory) hold(ctx context.Context, bytes int) error {
	if err := s.of.take(ctx, bytes, s.held); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.batch += bytes
	return nil
}

func (s *streamMemory) held() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.batch + s.delivered
}

// read adjusts the memory to the size of the batch, twice, because the events contain it as text.
func (s *streamMemory) read(ctx context.Context, bytes int) error {
	need := 2 * bytes
	if need <= smallBatch {
		need = 0
	}
	s.mu.Lock()
	have := s.batch
	s.mu.Unlock()
	if need > have {
		return s.hold(ctx, need-have)
	}
	s.mu.Lock()
	s.batch = need
	s.mu.Unlock()
	s.of.give(have - need)
	return nil
}

// passed records that the writer of the stream has the whole batch.
func (s *streamMemory) passed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.batch, s.delivered = 0, s.delivered+s.batch
}

// sent releases the memory of the changes that the client has received.
func (s *streamMemory) sent() {
	s.mu.Lock()
	bytes := s.delivered
	s.delivered = 0
	s.mu.Unlock()
	s.of.give(bytes)
}

func (s *streamMemory) close() {
	s.passed()
	s.sent()
}
