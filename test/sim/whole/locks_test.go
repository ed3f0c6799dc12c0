package whole

import (
	"math"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/anishathalye/porcupine"
)

// lockCall is a majority read of a lock, or an attempt to take the lock for good.
type lockCall struct {
	Node   string
	IsRead bool
	Status int
	Owner  string // that a read has seen
}

// lockModel has the owner as its state. An attempt without a clear answer never returns, so the
// checker may also place it after all other calls, where it has no visible effect.
var lockModel = porcupine.Model{
	Init: func() any { return "" },
	Step: func(owner, input, _ any) (bool, any) {
		call := input.(lockCall)
		switch {
		case call.IsRead:
			return call.Owner == owner, owner
		case owner == "":
			return call.Status != http.StatusPreconditionFailed, call.Node
		}
		return call.Status != http.StatusCreated, owner
	},
}

// lockLog records conditional writes and majority reads for the checker of linearizability.
type lockLog struct {
	clock atomic.Int64 // orders the events of one virtual instant, too
	mu    sync.Mutex
	calls map[string][]porcupine.Operation
}

func (l *lockLog) record(lock string, call lockCall, began, ended int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.calls == nil {
		l.calls = make(map[string][]porcupine.Operation)
	}
	l.calls[lock] = append(l.calls[lock], porcupine.Operation{Input: call, Call: began, Return: ended})
}

// oneWinner has the queries with which a conditional write has one winner, first the default.
var oneWinner = []string{"", "?replicas=majority", "?replicas=2"}

func (l *lockLog) take(s *site, lock, query string) (hasLock bool) {
	began := l.clock.Add(1)
	status, _ := s.call("PUT /v1/kv/"+lock+query, s.Name, "If-None-Match", "*")
	ended := l.clock.Add(1)
	if status != http.StatusCreated && status != http.StatusPreconditionFailed {
		ended = math.MaxInt64
	}
	l.record(lock, lockCall{Node: s.Name, Status: status}, began, ended)
	return status == http.StatusCreated
}

func (l *lockLog) read(s *site, lock string) {
	began := l.clock.Add(1)
	status, owner := s.call("GET /v1/kv/"+lock+"?replicas=majority", "")
	if status == http.StatusNotFound {
		owner = ""
	} else if status != http.StatusOK {
		return
	}
	l.record(lock, lockCall{Node: s.Name, IsRead: true, Status: status, Owner: owner}, began, l.clock.Add(1))
}

func (l *lockLog) check(t *testing.T) {
	t.Helper()
	for lock, calls := range l.calls {
		if !porcupine.CheckOperations(lockModel, calls) {
			t.Fatalf("the calls of %s are not linearizable: %+v", lock, calls)
		}
	}
}
