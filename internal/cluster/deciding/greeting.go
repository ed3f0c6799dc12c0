package deciding

import (
	"context"
	"errors"
	"time"

	"github.com/openclaw/clawd/internal/core/decider"
)

// greetingTimeout is how long a member may take to answer a greeting.
const greetingTimeout = 3 * time.Second

// greeting is on its way to a member. All writes that need it share it.
type greeting struct {
	ended chan struct{}
	err   error
}

// greetAll returns when the members are greeted, or when ctx ends. An error means that one is silent.
func (n *Node) greetAll(ctx context.Context, members []decider.Member) error {
	running := make([]*greeting, len(members))
	for i, m := range members {
		running[i] = n.startGreeting(m)
	}
	for _, g := range running {
		select {
		case <-g.ended:
			if g.err != nil {
				return g.err
			}
		case <-ctx.Done():
		}
	}
	return nil
}

func (n *Node) startGreeting(m decider.Member) *greeting {
	n.mu.Lock()
	defer n.mu.Unlock()
	if g := n.greetings[m]; g != nil {
		return g
	}
	if n.greetings == nil {
		n.greetings = make(map[decider.Member]*greeting)
	}
	g := &greeting{ended: make(chan struct{})}
	n.greetings[m] = g
	round := n.table.Round()
	n.Go("greeting", func(ctx context.Context) error {
		phase, err := n.greet(ctx, m)
		n.mu.Lock()
		defer n.mu.Unlock()
		switch {
		case err == nil:
			n.table.Greeted(m, phase, round)
		case errors.Is(err, ErrDown):
			n.table.Failed(n.Mono(), m)
		case !errors.Is(err, ErrBroken): // after a broken connection, the next greeting tells more
			g.err = err
		}
		delete(n.greetings, m)
		close(g.ended)
		return nil
	})
	return g
}

func (n *Node) greet(ctx context.Context, m decider.Member) (decider.Phase, error) {
	asking, cancel := context.WithTimeout(ctx, greetingTimeout)
	defer cancel()
	var a Answer
	if err := n.Cluster.Ask(asking, m, Path, &Question{From: n.Self, To: m}, &a); err != nil {
		return 0, err
	}
	if a.Phase == decider.Starting {
		return a.Phase, nil // it has decided nothing, and will greet this node before it does
	}
	if err := n.Store.CatchUp(ctx, m, a.Position); err != nil {
		return 0, errors.Join(ErrBroken, err)
	}
	return a.Phase, nil
}
