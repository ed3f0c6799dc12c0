package membership

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/internal/platform/report"
)

// joinsAtOnce bounds the connections of one Join.
const joinsAtOnce = 32

// Join contacts gossip addresses and returns how many answered. Serf would try them in turn, also
// for several callers, so that each silent address would delay the others by a timeout.
func (m *Membership) Join(addrs []string) (int, error) {
	refused := m.refused.Load()
	errs := make([]error, len(addrs))
	turns := make(chan struct{}, joinsAtOnce)
	var answered atomic.Int64
	var isAnnounced atomic.Bool
	var joins sync.WaitGroup
	for i, addr := range addrs {
		turns <- struct{}{}
		joins.Go(func() {
			defer func() { <-turns }()
			n, err := m.Serf.Memberlist().Join([]string{addr})
			errs[i] = err
			answered.Add(int64(n))
			if n > 0 && !isAnnounced.Swap(true) {
				m.announceJoin(addr)
			}
		})
	}
	joins.Wait()
	switch err := errors.Join(errs...); {
	case answered.Load() > 0 || err == nil:
		return int(answered.Load()), nil
	case m.refused.Load() > refused: // memberlist hides which error the delegate gave
		return 0, fmt.Errorf("%w: %w", errkind.Conflict, err)
	default:
		return 0, noAnswerError{report.OneLine(err)}
	}
}

// announceJoin makes Serf broadcast the message that outdates an earlier leave of this node.
func (m *Membership) announceJoin(addr string) {
	m.joining <- struct{}{}
	defer func() { <-m.joining }()
	if _, err := m.Serf.Join([]string{addr}, true); err != nil {
		m.log.Debug("gossip: the join was not announced", "error", err) // Serf refutes a leave when it hears of it
	}
}

// noAnswerError means that no address belongs to a node of this cluster. For a client of the
// API, the addresses are invalid, and this node works.
type noAnswerError struct{ detail string }

func (e noAnswerError) Error() string {
	return "no node with the name and the gossip key of this cluster answered: " + e.detail +
		"; check that the address has the gossip port, by default 7946, and not the port of the API"
}

func (noAnswerError) Unwrap() error { return errkind.Unprocessable }
