package client

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/openclaw/clawd/api/wire"
)

// SessionMode decides what a call to the store does if its node lacks changes that the client has
// made or seen on another node.
type SessionMode int

const (
	// SessionFallback lets the node fetch the changes. If it cannot within a second, as in a
	// partition, the client repeats the call without the guarantee and begins a new session.
	SessionFallback SessionMode = iota
	// SessionStrict returns ErrUnavailable instead. The call then had no effect.
	SessionStrict
	// SessionOff never waits: a call sees what its node has.
	SessionOff
)

// Position returns what the client has written and seen so far, as text for After.
func (k *KV) Position() string { return k.t.session.position().String() }

// After makes later calls see everything that the client with this Position had written or seen.
func (k *KV) After(position string) { k.t.session.advance(nil, position) }

// position has the number of each name: see wire.HeaderPosition.
type position map[string]string

func (p position) String() string {
	items := make([]string, 0, len(p))
	for name, number := range p {
		items = append(items, name+"."+number)
	}
	slices.Sort(items)
	return strings.Join(items, ",")
}

// session is the position of a client. Responses to parallel calls arrive in any order, so it
// joins their positions.
type session struct {
	mu  sync.Mutex
	now position // replaced, never changed
}

func (s *session) position() position {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now
}

// advance replaces the position of a request by that of its response. It keeps what other calls
// have added meanwhile.
func (s *session) advance(sent position, reached string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := position{}
	maps.Copy(next, s.now)
	maps.DeleteFunc(next, func(name, number string) bool { return sent[name] == number })
	for item := range strings.SplitSeq(reached, ",") {
		name, number, _ := strings.Cut(strings.TrimSpace(item), ".")
		if have := next[name]; len(number) > len(have) || len(number) == len(have) && number > have {
			next[name] = number
		}
	}
	s.now = next
}

// refusesPosition reports whether a node has refused a call because of its position.
func refusesPosition(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Problem.Field == wire.HeaderAfter
}
