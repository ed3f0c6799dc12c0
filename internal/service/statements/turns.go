package statements

import (
	"context"
	"fmt"
	"sync"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
)

const (
	// turnsAtOnce bounds the statements that a node computes at a time, and with them their memory.
	turnsAtOnce = 2
	// maxTurnsAwaited bounds the statements of one tenant that wait.
	maxTurnsAwaited = 256
)

var errTooManyStatements = fmt.Errorf("%w: %d statements of this tenant are waiting: ask again when they are answered",
	api.ErrThrottled, maxTurnsAwaited)

// turns admits work that reads usage. It has two lanes, so that no short statement waits for a long one. The zero value is ready for use.
type turns struct {
	long, short lane
	guard       *access.Guard
}

// take waits for a turn of a tenant. The caller calls end unless there is an error.
func (t *turns) take(ctx context.Context, tenant string) (end func(), err error) {
	t.guard.NoteLargeWork()
	return t.long.take(ctx, tenant)
}

// takeShort is take for work that usually lasts milliseconds.
func (t *turns) takeShort(ctx context.Context, tenant string) (end func(), err error) {
	t.guard.NoteLargeWork()
	return t.short.take(ctx, tenant)
}

// lane gives a tenant one turn at a time, so its further requests wait behind those of all other tenants.
type lane struct {
	mu      sync.Mutex
	places  chan struct{}
	tenants map[string]*tenantTurn
}

type tenantTurn struct {
	place   chan struct{}
	callers int // that have the turn, or wait for it
}

func (t *lane) take(ctx context.Context, tenant string) (end func(), err error) {
	own, err := t.join(tenant)
	if err != nil {
		return nil, err
	}
	select {
	case own.place <- struct{}{}:
	case <-ctx.Done():
		t.leave(tenant)
		return nil, ctx.Err()
	}
	endOwn := func() {
		<-own.place
		t.leave(tenant)
	}
	select {
	case t.places <- struct{}{}:
	case <-ctx.Done():
		endOwn()
		return nil, ctx.Err()
	}
	return func() {
		<-t.places
		endOwn()
	}, nil
}

func (t *lane) join(tenant string) (*tenantTurn, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.places == nil {
		t.places = make(chan struct{}, turnsAtOnce)
		t.tenants = make(map[string]*tenantTurn)
	}
	own := t.tenants[tenant]
	if own == nil {
		own = &tenantTurn{place: make(chan struct{}, 1)}
		t.tenants[tenant] = own
	}
	if own.callers > maxTurnsAwaited {
		return nil, errTooManyStatements
	}
	own.callers++
	return own, nil
}

func (t *lane) leave(tenant string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.tenants[tenant]
	own.callers--
	if own.callers == 0 {
		delete(t.tenants, tenant)
	}
}
