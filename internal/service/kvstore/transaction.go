package kvstore

import (
	"context"
	"errors"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/service/translate"
)

var _ api.Transactor = (*Store)(nil)

// Transact implements api.Transactor.
func (s *Store) Transact(tenant string, fn func(api.Transaction) error) (api.Commit, error) {
	run := func(t *keyvalue.Txn) error { return fn(transaction{t}) }
	wait, err := s.transact(context.Background(), tenant, nil, run, (*keyvalue.Txn).Commit)
	return api.Commit(wait.Flush), err
}

// committer commits a transaction. It does not wait for the disk.
type committer = func(*keyvalue.Txn) (commit.Wait, error)

// transact runs the transaction of a client, and commits it unless fn returns an error.
//
// Only a run shows which keys a transaction changes. If it must wait for one of them, transact
// discards the run, and calls fn again when the transaction has its turn; see lines.go.
func (s *Store) transact(
	ctx context.Context, tenant string, p *keyvalue.Position, fn func(*keyvalue.Txn) error, end committer,
) (commit.Wait, error) {
	var attempt localAttempt
	defer s.lines.leave(&attempt.ticket)
	for {
		wait, err := s.transactOnce(tenant, p, func(t *keyvalue.Txn) error {
			if err := fn(t); err != nil || !s.lines.inUse.Load() {
				return err
			}
			return s.lines.admit(tenant, t.Changes, &attempt)
		}, end)
		if err == nil || !errors.Is(err, errMustWait) {
			return wait, err
		}
		if err := attempt.wait(ctx); err != nil {
			return commit.Wait{}, err
		}
	}
}

// transactOnce is transact without regard to the lines.
func (s *Store) transactOnce(tenant string, p *keyvalue.Position, fn func(*keyvalue.Txn) error, end committer) (commit.Wait, error) {
	t := s.replica.KV.Begin(tenant, s.node.Now)
	defer t.End()
	t.Position = p
	if err := fn(t); err != nil {
		return commit.Wait{}, err
	}
	return end(t)
}

// View implements api.Viewer.
func (s *Store) View(tenant string, fn func(api.Transaction) error) error {
	return s.replica.KV.View(tenant, s.node.Now, func(t *keyvalue.Txn) error { return fn(transaction{t}) })
}

// AwaitCommit implements api.Transactor.
func (s *Store) AwaitCommit(ctx context.Context, c api.Commit) error {
	if c == 0 {
		return nil
	}
	return s.node.Wait(ctx, commit.Wait{Flush: uint64(c)})
}

// Clustered reports whether this node knows of other nodes, alive or not.
func (s *Store) Clustered() bool { return s.replica.KV.Clustered() }

// transaction implements api.Transaction.
type transaction struct{ t *keyvalue.Txn }

func (t transaction) Now() time.Time { return time.UnixMilli(t.t.Now.Wall) }

func (t transaction) Get(key string) (api.Record, bool, error) {
	e, found, err := t.t.Get(key)
	if !found {
		return api.Record{}, false, translate.Error(err)
	}
	return recordOf(&e), true, nil
}

func (t transaction) Set(key string, value []byte, expiresAt int64) error {
	return translate.Error(rangeError(t.t.Set(key, value, wire.ContentTypeBytes, expiresAt)))
}

func (t transaction) Increment(key string, by int64) (int64, error) {
	n, err := t.t.Count(key, by)
	return n, translate.Error(rangeError(err))
}

func (t transaction) IncrementDecimal(key string, by []byte) (string, error) {
	amount, ok := keyvalue.ParseDecimal(by)
	if !ok {
		return "", api.Invalid("value", "is not a valid float")
	}
	sum, err := t.t.CountDecimal(key, amount)
	return sum.String(), translate.Error(rangeError(err))
}

func (t transaction) AdjustCounter(key string, to int64) (bool, error) {
	done, err := t.t.AdjustCounter(key, to)
	return done, translate.Error(err)
}

func (t transaction) CountOnce(key string, number int64) error {
	return translate.Error(t.t.CountOnce(key, number))
}

func (t transaction) Expire(key string, at int64) (bool, error) {
	found, err := t.t.Expire(key, at)
	return found, translate.Error(err)
}

func (t transaction) Delete(key string) (bool, error) {
	found, err := t.t.Delete(key, nil)
	return found, translate.Error(err)
}
