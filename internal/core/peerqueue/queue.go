// Package peerqueue has the open requests of decisions to other nodes: transfers of rights,
// transfers of a pool's tokens, and questions about holds. All share one count and one signal.
//
// A decision adds a request. The node takes the request, sends it, and ends it exactly once, which
// wakes the caller. All methods are safe for concurrent use, and nothing is durable.
//
// A refund is a transfer that returns rights to the nodes that have spent them. No caller waits for
// it.
package peerqueue

import (
	"sync"
	"sync/atomic"

	"github.com/openclaw/clawd/internal/core/escrow"
)

const (
	// maxOpen bounds the requests for which callers wait. Further calls are denied at once.
	maxOpen = 2048
	// MaxOpenRefunds bounds the requests that are open when a refund is sent. Further refunds wait.
	MaxOpenRefunds = 32 * maxOpen
)

// Queue has the requests that have not ended.
type Queue struct {
	enabled atomic.Bool
	wanted  chan struct{}

	mu   sync.Mutex
	open int
	// These have yet to be sent.
	rights  []*escrow.Transfer
	pools   []*PoolTransfer
	holds   []*HoldQuestion
	refunds escrow.Refunds
}

// New returns a queue that is not enabled.
func New() *Queue { return &Queue{wanted: make(chan struct{}, 1)} }

// Enable makes calls that lack rights wait for other nodes. Otherwise, such calls are denied.
func (q *Queue) Enable() { q.enabled.Store(true) }

// Enabled reports whether Enable was called.
func (q *Queue) Enabled() bool { return q.enabled.Load() }

// Available reports whether a further caller may wait. It reserves nothing, so callers that ask at
// the same time can together exceed maxOpen.
func (q *Queue) Available() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.Enabled() && q.open < maxOpen
}

// Wanted signals that Transfers, PoolTransfers or HoldQuestions has something to return.
func (q *Queue) Wanted() <-chan struct{} { return q.wanted }

func add[T any](q *Queue, list *[]T, request T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	addLocked(q, list, request)
}

func addLocked[T any](q *Queue, list *[]T, request T) {
	q.open++
	*list = append(*list, request)
	select {
	case q.wanted <- struct{}{}:
	default:
	}
}

func takeAll[T any](q *Queue, list *[]T) []T {
	q.mu.Lock()
	defer q.mu.Unlock()
	taken := *list
	*list = nil
	return taken
}

// release frees the place of a request.
func (q *Queue) release() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.open--
	q.startRefundLocked()
}
