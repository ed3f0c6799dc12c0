package peering

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/antientropy"
)

const (
	// askedMembers is how many peers a node with data asks whether it is still a member. All
	// members know soon after one of them forgot it. Otherwise, the answer to the first push
	// contains it.
	askedMembers = 3
	// askTimeout limits the time for their answers.
	askTimeout = time.Second
)

// WasForgotten asks some peers whether this node was forgotten while it was down.
func (x *Exchange) WasForgotten(ctx context.Context, idle *antientropy.Page) (forgotten bool) {
	peers := slices.DeleteFunc(membership.Shuffled(x.Membership.Alive()), func(m membership.Member) bool {
		return m.Phase == health.Joining.String()
	})
	peers = peers[:min(len(peers), askedMembers)]
	ctx, cancel := context.WithTimeout(ctx, x.Client.Distances.TimeoutForAll(askTimeout))
	defer cancel()
	body := Frames(idle)[0]
	answers := make(chan error, len(peers))
	for _, m := range peers {
		go func() {
			_, err := x.Client.Merge(ctx, m, body)
			answers <- err
		}()
	}
	for range peers { // every goroutine is waited for
		if err := <-answers; errors.Is(err, api.ErrGone) {
			forgotten = true
			cancel()
		}
	}
	return forgotten
}
