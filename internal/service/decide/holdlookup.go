package decide

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// holdTimeout is how long a call waits for a hold from another node: a few flushes.
const holdTimeout = time.Second

var errHoldOnItsWay = fmt.Errorf("%w: this node does not know the hold yet; repeat the call, or send it to the node that opened the hold",
	api.ErrPostponed)

// maxHoldsAwaited bounds the calls that wait for a hold, since callers may send invented IDs. A tenant gets at most half.
const maxHoldsAwaited = 2048

// FindHold implements api.Decider.
func (s *Decider) FindHold(ctx context.Context, tenant, text string, b api.Blocking) (wire.Hold, error) {
	id, err := parseID(text)
	if err != nil {
		return wire.Hold{}, err
	}
	v, err := s.loadHold(ctx, tenant, id, b, holdTimeout)
	if err != nil {
		return wire.Hold{}, translate.Error(err)
	}
	return holdOf(&v), nil
}

// ListHolds implements api.Holds.
func (s *Decider) ListHolds(_ context.Context, page api.Page, agent string) ([]wire.Hold, bool, error) {
	var after hold.ID
	if page.After != "" {
		var err error
		if after, err = hold.ParseID(page.After); err != nil {
			return nil, false, api.Invalid("after", "is %s", err)
		}
	}
	open, more := s.replica.Holds.List(s.node.Now(), page.Tenant, s.Spelling(page.Tenant, agent), after, page.Limit)
	list := make([]wire.Hold, len(open))
	for i := range open {
		list[i] = holdOf(&open[i])
	}
	return list, more, nil
}

func parseID(text string) (id hold.ID, err error) {
	if id, err = hold.ParseID(text); err != nil {
		return id, fmt.Errorf("%w: hold %q", api.ErrNotFound, text)
	}
	return id, nil
}

// loadHold returns a hold, for which it waits as withHold does. After an error, the hold is zero.
func (s *Decider) loadHold(ctx context.Context, tenant string, id hold.ID, b api.Blocking, patience time.Duration) (v hold.View, err error) {
	err = s.withHold(ctx, tenant, id, b, patience, func() (err error) {
		v, err = s.replica.Holds.Get(s.node.Now(), tenant, id)
		return err
	})
	return v, err
}

// withHold calls do, which works on a hold. If another node may just have opened that hold, withHold
// repeats do whenever parts of holds arrive from peers.
func (s *Decider) withHold(ctx context.Context, tenant string, id hold.ID, b api.Blocking, patience time.Duration, do func() error) error {
	if err := do(); !errors.Is(err, errkind.NotFound) || !s.replica.Holds.MayCome(s.node.Now(), id) {
		return err
	}
	if b != api.MayBlock {
		return api.ErrWouldBlock
	}
	if !s.holdsAwaited.Take(tenant, 1) {
		return errHoldOnItsWay
	}
	defer s.holdsAwaited.Give(tenant, 1)
	timer := time.NewTimer(patience)
	defer timer.Stop()
	for {
		news := s.replica.Holds.News()
		if err := do(); !errors.Is(err, errkind.NotFound) {
			return err
		}
		select {
		case <-news:
		case <-timer.C:
			return errHoldOnItsWay
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func holdOf(v *hold.View) wire.Hold {
	h := wire.Hold{
		ID: v.ID.String(), Agent: v.Agent, State: v.State.String(), Tokens: v.Tokens / ratelimit.Token, Used: v.Used / ratelimit.Token,
		Charged: v.Charged / ratelimit.Token, Returned: v.Returned / ratelimit.Token, Overrun: v.Overrun / ratelimit.Token,
		ExpiresAt: wire.Time(v.Expires), OnExpiry: wire.Expiry(v.Cancels), Late: v.Late,
	}
	if m := &v.Money; m.Limited {
		h.Money = &wire.HoldMoney{Held: m.Held, Used: m.Used, Charged: m.Charged, Returned: m.Returned, Overrun: m.Overrun}
	}
	return h
}
