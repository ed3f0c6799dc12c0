package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// ErrLockLost reports that another holder may have a lock.
var ErrLockLost = errors.New("the lock is lost: stop its work, and take it again")

// LockOptions describe a lock of the deprecated function Lock. KV.Lock has KVLockOptions.
type LockOptions struct {
	// TTL is the time after which the lock of a dead holder ends. Default: 30 s.
	TTL time.Duration
	// NoWait returns ErrDenied if the lock is taken. Default: wait until the context ends.
	NoWait bool
}

// Lock calls work while no other holder in the cluster has the lock with a name, and renews the lock
// meanwhile. If the lock is lost, the context of work ends, and the error wraps ErrLockLost. A policy
// must give the agent lock:NAME a strict concurrency of 1.
//
// Deprecated: Use [KV.Lock]. While the node that has last granted this lock is down, nobody can take
// or renew it. The two kinds of lock do not exclude each other, so stop all programs that use Lock
// for a name before any program uses KV.Lock for the same work.
func Lock(ctx context.Context, c *Client, name string, o LockOptions, work func(context.Context) error) error {
	ttl := max(cmp.Or(o.TTL, 30*time.Second), time.Second)
	d, err := awaitHold(ctx, c, "lock:"+name, ttl, o.NoWait)
	if err != nil {
		return err
	}
	c.t.open.remove(d.ID) // A lock has no bill, so its release is not repeated in the background.
	// The lock lasts until work has returned, even after the end of ctx.
	lasting := context.WithoutCancel(ctx)
	defer func() {
		releasing, cancel := context.WithTimeout(lasting, ttl/renewals)
		defer cancel()
		_, _ = c.Holds.Cancel(releasing, d.ID) // After an error, the hold expires.
	}()
	if !slices.ContainsFunc(d.Limits, isExclusive) {
		return fmt.Errorf("%w: no policy makes %s a lock: use KV.Lock, or run clawd policy set locks --match 'lock:*' --limit concurrency=1,mode=strict", ErrInvalid, d.Agent)
	}
	l := lockHold{client: c, id: d.ID, ttl: ttl}
	if err := l.renew(ctx); err != nil { // The wait may have been longer than the lifetime.
		return err
	}
	held, lose := context.WithCancelCause(ctx)
	defer lose(nil)
	keeping, stop := context.WithCancel(lasting)
	defer stop()
	kept := make(chan error, 1)
	go func() {
		err := l.keep(keeping)
		lose(err)
		kept <- err
	}()
	err = work(held)
	stop()
	return errors.Join(<-kept, err)
}

func isExclusive(l LimitState) bool {
	return l.Unit.String() == "concurrency" && l.Mode == "strict" && l.Limit.String() == "1" && !l.Shadow
}

func awaitHold(ctx context.Context, c *Client, agent string, ttl time.Duration, noWait bool) (HoldDecision, error) {
	const longestWait, retryPause = 30 * time.Second, 100 * time.Millisecond
	request := HoldRequest{Tokens: new(int64(1)), TTLSeconds: HoldTTL(ttl)}
	if noWait {
		d, err := c.Holds.Create(ctx, agent, request)
		return d, cmp.Or(err, d.Err())
	}
	for {
		d, err := c.Holds.CreateWithin(ctx, agent, longestWait, request)
		if err != nil || d.Allowed {
			return d, err
		}
		select {
		case <-ctx.Done():
			return d, ctx.Err()
		case <-time.After(retryPause):
		}
	}
}

// renewals is how often a holder renews its lock within one lifetime. The holder gives up one such
// step before the end, so that it stops before the next holder starts.
const renewals = 5

// lockHold is the hold of a lock.
type lockHold struct {
	client    *Client
	id        string
	ttl       time.Duration
	safeUntil time.Time // on the wall clock, which also counts the sleep of a machine
}

func (l *lockHold) renew(ctx context.Context) error {
	sent := time.Now().Round(0)
	h, err := l.client.Holds.SettleWith(ctx, l.id, Settlement{Tokens: new(int64(0)), Final: new(false), TTLSeconds: HoldTTL(l.ttl)})
	refusal, answered := errors.AsType[*Error](err)
	if err == nil && h.State != "open" || errors.Is(err, ErrConflict) || answered && refusal.Status == http.StatusGone {
		return ErrLockLost
	}
	if err == nil {
		l.safeUntil = sent.Add(l.ttl - l.ttl/renewals)
	}
	return err
}

// keep renews the lease until ctx ends, or returns ErrLockLost.
func (l *lockHold) keep(ctx context.Context) error {
	for time.Now().Before(l.safeUntil) {
		if ctx.Err() != nil {
			return nil
		}
		attempt, cancel := context.WithDeadline(ctx, l.safeUntil)
		var err error
		select {
		case <-attempt.Done():
		case <-time.After(l.ttl / renewals):
			err = l.renew(attempt)
		}
		cancel()
		if errors.Is(err, ErrLockLost) {
			break
		}
	}
	return ErrLockLost
}
