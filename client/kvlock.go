package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// ErrLockLost reports that another holder may have a lock.
var ErrLockLost = errors.New("the lock is lost: stop its work, and take it again")

// renewals is how often a holder renews its lock within one lifetime. The holder gives up one such
// step before the end, so that it stops before the next holder starts.
const renewals = 5

// ErrLockBusy reports that another holder has kept a lock for the whole wait.
var ErrLockBusy = errors.New("the lock has another holder")

// WaitForever is a KVLockOptions.Wait that only the context ends.
const WaitForever time.Duration = math.MaxInt64

// KVLockOptions describe a lock in the store.
type KVLockOptions struct {
	// TTL is the time after which the lock of a dead holder ends, rounded up to whole seconds.
	// Below 15 s, the failure of a node can cost a holder its lock. Default: 30 s.
	TTL time.Duration
	// Wait is how long to wait for another holder. Default: 10 s; negative = not at all.
	Wait time.Duration
}

// Lock calls work while it holds the lock with a name, and renews the lock meanwhile. The lock is
// the key with that name, so use the key for nothing else. Each holder gets a higher fencing token
// than the holders before it.
//
// If the lock is lost, the context of work ends, and the error wraps ErrLockLost. That happens after
// 80 % of the TTL without a renewal. If another holder keeps the lock, the error wraps ErrLockBusy.
// While no majority answers, Lock goes on trying for the time of Wait, and for at least 10 s.
//
// If ctx ends while Lock takes the lock, Lock waits for the answer to its write, and releases the lock.
func (k *KV) Lock(ctx context.Context, name string, o KVLockOptions, work func(ctx context.Context, token int64) error) (err error) {
	if o.TTL < 0 {
		return fmt.Errorf("%w: the TTL of a lock must not be negative", ErrInvalid)
	}
	ttl := time.Duration(wholeSeconds(cmp.Or(o.TTL, 30*time.Second))) * time.Second
	l := &keyLock{route: lockRoute{t: k.t}, name: name, holder: rand.Text(), ttl: ttl}
	// The lock lasts until work has returned, even after the end of ctx.
	lasting := context.WithoutCancel(ctx)
	defer func() {
		if lost := l.release(lasting); lost != nil && !errors.Is(err, ErrLockLost) {
			err = errors.Join(lost, err)
		}
	}()
	token, err := l.take(ctx, cmp.Or(o.Wait, 10*time.Second))
	if err != nil {
		return err
	}
	held, lose := context.WithCancelCause(ctx)
	defer lose(nil)
	keeping, stop := context.WithCancel(lasting)
	kept := make(chan error, 1)
	go func() {
		err := l.keep(keeping)
		lose(err)
		kept <- err
	}()
	defer func() {
		stop()
		if lost := <-kept; lost != nil {
			err = errors.Join(lost, err)
		}
	}()
	return work(held, token)
}

// failoverTime is how long a cluster may need to work without a failed node.
const failoverTime = 10 * time.Second

// keyLock is one holder's claim to a key. docs/internals/locks.md explains the protocol: each step
// reads the key from a majority, and then changes exactly the version that it has read.
type keyLock struct {
	route  lockRoute
	name   string
	holder string // the value of the key
	ttl    time.Duration

	written time.Time // when the last write was sent that may have taken the lock or has renewed it
	isTaken bool
}

// ownership is what a read has found.
type ownership struct {
	isFree, isMine bool
	neverExpires   bool
	etag           string
}

func (l *keyLock) read(ctx context.Context) (ownership, error) {
	answer, err := l.route.send(ctx, l.request(http.MethodGet))
	if errors.Is(err, ErrNotFound) {
		return ownership{isFree: true}, nil
	}
	if err != nil {
		return ownership{}, err
	}
	return ownership{
		isMine:       string(answer.body) == l.holder,
		neverExpires: answer.header.Get("Expires") == "",
		etag:         answer.header.Get("ETag"),
	}, nil
}

// write stores the holder's ID with a whole lifetime, and returns the new entity tag.
func (l *keyLock) write(ctx context.Context, found ownership) (string, error) {
	c := l.request(http.MethodPut)
	c.body = []byte(l.holder)
	c.query.Set("ttl_seconds", strconv.FormatInt(wholeSeconds(l.ttl), 10))
	c.header.Set("Content-Type", "text/plain; charset=utf-8")
	if found.isFree {
		c.header.Set("If-None-Match", "*")
	} else {
		c.header.Set("If-Match", found.etag)
	}
	sent := time.Now()
	answer, err := l.route.send(ctx, c)
	mayHaveTaken := !l.isTaken && isUnanswered(err) && !hadNoEffect(err)
	if err == nil || mayHaveTaken {
		l.written = sent
	}
	return answer.header.Get("ETag"), err
}

func (l *keyLock) request(method string) call {
	query := url.Values{"replicas": {wire.ReplicasMajority}}
	return call{method: method, path: keyPath(l.name, ""), query: query, header: http.Header{}, slow: true}
}

// age returns the time since l.written. Only the wall clock counts the sleep of a machine, and only
// the monotonic clock cannot be set back, so the larger result counts.
func (l *keyLock) age() time.Duration {
	return max(time.Since(l.written), time.Since(l.written.Round(0)))
}

// safeTime returns how much longer the holder may work without a renewal.
func (l *keyLock) safeTime() time.Duration { return l.ttl - l.ttl/renewals - l.age() }

// take returns the fencing token.
func (l *keyLock) take(ctx context.Context, wait time.Duration) (int64, error) {
	began := time.Now()
	for n := 0; ; n++ {
		etag, err := l.tryToTake(ctx)
		if ctx.Err() != nil {
			return 0, ctx.Err()
		}
		if err == nil {
			l.isTaken = true
			return tokenOf(etag)
		}
		patience := max(wait, failoverTime)
		switch {
		case errors.Is(err, ErrLockBusy):
			patience = wait
		case errors.Is(err, ErrPrecondition):
			err = ErrLockBusy // The next read tells whether the other write was an earlier, own one.
		case !mayPass(err):
			patience = 0
		}
		if time.Since(began) >= patience {
			return 0, fmt.Errorf("cannot take the lock %q: %w", l.name, err)
		}
		if !sleep(ctx, lockPause(n)) {
			return 0, ctx.Err()
		}
	}
}

func (l *keyLock) tryToTake(ctx context.Context) (etag string, err error) {
	found, err := l.read(ctx)
	if err != nil {
		return "", err
	}
	if found.neverExpires {
		return "", fmt.Errorf("%w: the key never expires, so it is no lock: choose another name, or delete the key", ErrConflict)
	}
	if !found.isFree && !found.isMine {
		return "", ErrLockBusy
	}
	if err = ctx.Err(); err != nil {
		return "", err
	}
	// A node carries out a write whose client has gone, and the release could not tell when.
	etag, err = l.write(context.WithoutCancel(ctx), found)
	if err == nil && l.age() > l.ttl/2 {
		return "", fmt.Errorf("%w: the write took half of the lock's lifetime: raise the TTL", ErrUnavailable)
	}
	return etag, err
}

// mayPass reports whether a step of a lock can succeed after an error.
func mayPass(err error) bool {
	if errors.Is(err, ErrConflict) {
		return false
	}
	return isUnanswered(err) || errors.Is(err, ErrPrecondition) || errors.Is(err, ErrDenied)
}

// lockPause doubles from 25 ms to 400 ms.
func lockPause(n int) time.Duration { return jitter(25 * time.Millisecond << min(n, 4)) }

// tokenOf returns the version in an entity tag such as "1767225600000.3-8f…" as one number.
func tokenOf(etag string) (int64, error) {
	var millis, count int64
	if _, err := fmt.Sscanf(strings.TrimPrefix(etag, "W/"), `"%d.%d`, &millis, &count); err != nil {
		return 0, fmt.Errorf("the entity tag %q does not come from a clawd node (is this the right address?): %w", etag, err)
	}
	return millis<<16 | count, nil
}

// keep renews the lock until ctx ends, or returns ErrLockLost.
func (l *keyLock) keep(ctx context.Context) error {
	var failure error
	for n := 0; l.safeTime() > 0; n++ {
		if ctx.Err() != nil {
			return nil
		}
		attempt, cancel := context.WithTimeout(ctx, l.safeTime())
		if sleep(attempt, max(l.ttl/renewals-l.age(), lockPause(n))) && l.safeTime() > 0 {
			if failure = l.renew(attempt); failure == nil {
				n = 0
			}
		}
		cancel()
		if errors.Is(failure, ErrLockLost) {
			return failure
		}
	}
	return errors.Join(fmt.Errorf("%w: %q was not renewed in time", ErrLockLost, l.name), failure)
}

func (l *keyLock) renew(ctx context.Context) error {
	found, err := l.read(ctx)
	if err != nil {
		return err
	}
	if !found.isMine {
		return l.errGone()
	}
	_, err = l.write(ctx, found)
	return err
}

func (l *keyLock) errGone() error {
	return fmt.Errorf("%w: the key %q was deleted or overwritten", ErrLockLost, l.name)
}

// release deletes the key if it is the holder's. It returns ErrLockLost if the key was gone too
// early. Any other failure is no failure of the work, and the key then expires.
func (l *keyLock) release(ctx context.Context) error {
	if l.written.IsZero() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(max(l.ttl-l.age(), minReadTimeout), failoverTime))
	defer cancel()
	mustExist := l.isTaken
	for n := 0; ; n++ {
		found, err := l.read(ctx)
		if err == nil && !found.isMine {
			if mustExist && l.safeTime() > 0 {
				return l.errGone()
			}
			return nil
		}
		if err == nil {
			mustExist = false
			c := l.request(http.MethodDelete)
			c.header.Set("If-Match", found.etag)
			if _, err = l.route.send(ctx, c); err == nil {
				return nil
			}
		}
		if !mayPass(err) || !sleep(ctx, lockPause(n)) {
			slog.WarnContext(ctx, "clawd cannot release a lock, so the lock lasts until it expires", "lock", l.name, "error", err)
			return nil
		}
	}
}
