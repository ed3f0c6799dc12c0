package kvstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/service/translate"
)

var _ api.Keyspace = (*Store)(nil)

// missingKey is the error of a key that does not exist. Misses are frequent, so its text is built only if it is needed.
type missingKey string

func (k missingKey) Error() string { return fmt.Sprintf("key %q: %v", string(k), api.ErrNotFound) }

func (missingKey) Unwrap() error { return api.ErrNotFound }

// GetKey implements api.Store.
func (s *Store) GetKey(ctx context.Context, tenant, key string) (api.Record, error) {
	return s.readKey(ctx, tenant, key, (*keyvalue.Store).Read)
}

// HeadKey is GetKey without a large value, and without the members of a set.
func (s *Store) HeadKey(ctx context.Context, tenant, key string) (api.Record, error) {
	return s.readKey(ctx, tenant, key, (*keyvalue.Store).ReadHead)
}

type keyReader func(*keyvalue.Store, crdt.Instant, string, string, *keyvalue.Position) (keyvalue.Entry, bool, error)

func (s *Store) readKey(ctx context.Context, tenant, key string, read keyReader) (api.Record, error) {
	p := s.positionOf(ctx)
	e, found, err := read(s.replica.KV, s.node.Now(), tenant, key, p)
	if err == nil {
		err = s.coverReads(ctx, p)
	}
	if err != nil {
		return api.Record{}, translate.Error(err)
	}
	if !found {
		return api.Record{}, missingKey(key)
	}
	return recordOf(&e), nil
}

// recordOf returns the record of an entry. A counter with a fraction is a text, as it is for a client of Redis.
func recordOf(e *keyvalue.Entry) api.Record {
	if e.Fraction != 0 {
		text := e.Decimal().String()
		return api.Record{Key: e.Key, HasFraction: true, Value: []byte(text), ContentType: wire.ContentTypeBytes, Version: text, ExpiresAt: e.ExpiresAt}
	}
	return api.Record{
		Key: e.Key, Counter: e.Counter, Number: e.Number, Set: e.Set, Members: e.Members,
		Value: e.Value, ContentType: e.ContentType, Version: versionOf(e), ExpiresAt: e.ExpiresAt,
	}
}

// versionOf returns the version of a value. Counters and sets have none.
func versionOf(e *keyvalue.Entry) string {
	if e.Counter || e.Set {
		return ""
	}
	var space [48]byte // this is revisionText, with one allocation
	var writer [8]byte
	binary.BigEndian.PutUint64(writer[:], uint64(e.Writer))
	return string(hex.AppendEncode(append(e.Version.Append(space[:0]), '-'), writer[:]))
}

// maxEndedPerPage bounds the work of one page while tombstones wait for a member.
const maxEndedPerPage = 10_000

// ListKeys implements api.Store.
func (s *Store) ListKeys(ctx context.Context, page api.Page, values bool) ([]api.Listed, bool, error) {
	p := s.positionOf(ctx)
	list, more, err := s.replica.KV.List(s.node.Now(), page.Tenant, keyvalue.Page{
		Prefix: page.Prefix, After: page.After, Limit: page.Limit, Values: values, MaxBytes: page.MaxBytes, Position: p,
		MaxEnded: maxEndedPerPage,
	})
	if err == nil {
		err = s.coverReads(ctx, p)
	}
	if err != nil {
		return nil, false, translate.Error(err)
	}
	out := make([]api.Listed, len(list))
	for i := range list {
		out[i] = api.Listed{Record: recordOf(&list[i]), Size: list[i].Size, Ended: list[i].Ended}
	}
	return out, more, nil
}

// update runs a transaction, and returns when it is on disk.
func (s *Store) update(ctx context.Context, tenant string, fn func(*keyvalue.Txn) error) error {
	p := s.positionOf(ctx)
	wait, err := s.transact(ctx, tenant, p, fn, (*keyvalue.Txn).Commit)
	if failed := s.finish(ctx, p, wait); failed != nil {
		return failed
	}
	return translate.Error(err)
}

// finish waits for the writes of a call, and adds them to its position.
func (s *Store) finish(ctx context.Context, p *keyvalue.Position, wait commit.Wait) error {
	if wait.None() {
		return s.coverReads(ctx, p)
	}
	if err := s.node.Wait(ctx, wait); err != nil {
		return fmt.Errorf("%w: %w", api.ErrOutcomeUnknown, err) // a later flush may store the writes
	}
	if p != nil {
		s.replica.KV.Saved(p)
	}
	return nil
}

// PutKey implements api.Store.
func (s *Store) PutKey(ctx context.Context, put api.Put) (w api.Written, err error) {
	if s.needsDecider(put.Cond) {
		return s.decideOne(ctx, api.Operation{Op: wire.OpPut, Put: put})
	}
	err = s.update(ctx, put.Tenant, func(t *keyvalue.Txn) (err error) {
		w, err = s.putKey(t, &put)
		return err
	})
	return w, err
}

func (s *Store) putKey(t *keyvalue.Txn, put *api.Put) (api.Written, error) {
	e, created, err := t.Put(put.Key, keyvalue.Write{Value: put.Value, ContentType: put.ContentType, TTL: put.TTL, Cond: s.condition(put.Cond)})
	if err != nil {
		return api.Written{}, err
	}
	return api.Written{Version: versionOf(&e), Created: created}, nil
}

// condition adapts a condition of the API to the entries of the replica.
func (s *Store) condition(c api.Condition) keyvalue.Condition {
	if c.Match == nil && c.NoneMatch == nil {
		return nil
	}
	return func(have keyvalue.Entry, found bool) error {
		return cmp.Or(s.checkDisk(), c.Check(found, versionOf(&have)))
	}
}

// DeleteKey implements api.Store.
func (s *Store) DeleteKey(ctx context.Context, tenant, key string, cond api.Condition) error {
	if s.needsDecider(cond) {
		_, err := s.decideOne(ctx, api.Operation{Op: wire.OpDelete, Put: api.Put{Tenant: tenant, Key: key, Cond: cond}})
		return err
	}
	return s.updateKey(ctx, tenant, key, func(t *keyvalue.Txn) (bool, error) { return t.Delete(key, s.condition(cond)) })
}

// ExpireKey implements api.Keyspace.
func (s *Store) ExpireKey(ctx context.Context, tenant, key string, at time.Time) error {
	ms := int64(0)
	if !at.IsZero() {
		ms = max(1, at.UnixMilli())
	}
	return s.updateKey(ctx, tenant, key, func(t *keyvalue.Txn) (bool, error) { return t.Expire(key, ms) })
}

// updateKey is update for a change that applies also if the key is not found.
func (s *Store) updateKey(ctx context.Context, tenant, key string, fn func(*keyvalue.Txn) (found bool, err error)) error {
	found := false
	err := s.update(ctx, tenant, func(t *keyvalue.Txn) (err error) {
		found, err = fn(t)
		return err
	})
	if err == nil && !found {
		return missingKey(key)
	}
	return err
}

// IncrementKey implements api.Store.
func (s *Store) IncrementKey(ctx context.Context, tenant, key string, by int64) (n int64, err error) {
	err = s.update(ctx, tenant, func(t *keyvalue.Txn) (err error) {
		n, err = t.Increment(key, by)
		return rangeError(err)
	})
	return n, err
}

func rangeError(err error) error {
	if errors.Is(err, bucket.ErrOverflow) {
		return api.Invalid("by", "takes the counter out of range")
	}
	return err
}

// AddMembers implements api.Keyspace.
func (s *Store) AddMembers(ctx context.Context, tenant, key string, members []string, ttl time.Duration) (added int, err error) {
	err = s.update(ctx, tenant, func(t *keyvalue.Txn) (err error) {
		at := int64(0)
		if ttl > 0 {
			at = t.Now.Wall + max(1, ttl.Milliseconds())
		}
		added, err = t.Add(key, members, at)
		return err
	})
	return added, err
}

// RemoveMembers implements api.Keyspace.
func (s *Store) RemoveMembers(ctx context.Context, tenant, key string, members []string) (removed int, err error) {
	err = s.update(ctx, tenant, func(t *keyvalue.Txn) (err error) {
		removed, err = t.Remove(key, members)
		return err
	})
	return removed, err
}

// DeleteKeys implements api.Keyspace. A deletion by prefix has no record that could apply to keys that arrive later, so the node first
// fetches what the other members have.
func (s *Store) DeleteKeys(ctx context.Context, tenant, prefix string, limit int) (deleted int, more bool, err error) {
	s.FetchFromPeers(ctx)
	err = s.update(ctx, tenant, func(t *keyvalue.Txn) (err error) {
		deleted, more, err = t.DeletePrefix(prefix, limit)
		return err
	})
	return deleted, more, err
}

// BatchKeys implements api.Store.
func (s *Store) BatchKeys(ctx context.Context, tenant string, ops []api.Operation, out []api.Outcome) error {
	b := keyBatch{store: s.replica.KV, tenant: tenant, position: s.positionOf(ctx)}
	return s.runBatch(ctx, &b, ops, out)
}

// runBatch executes operations one after the other. An operation that gets no turn fails alone,
// because the earlier ones have taken effect.
func (s *Store) runBatch(ctx context.Context, b *keyBatch, ops []api.Operation, out []api.Outcome) error {
	var last commit.Wait
	for i := 0; i < len(ops); i++ {
		if n := s.leadingConditions(ops[i:]); n > 0 {
			s.sessionOf(ctx).unreplicated = true // the other operations may write here
			err := s.decideAll(ctx, b.tenant, ops[i:i+n], out[i:i+n])
			if errors.Is(err, errNoTurn) {
				copy(out[i:], slices.Repeat([]api.Outcome{{Err: err}}, n))
			} else if err != nil {
				return err
			}
			i += n - 1
			continue
		}
		if ops[i].Op == wire.OpGet {
			b.get(s, &ops[i], &out[i])
			continue
		}
		wait, err := s.transact(ctx, b.tenant, b.position, func(t *keyvalue.Txn) error {
			s.applyWrite(t, &ops[i], &out[i])
			return nil
		}, (*keyvalue.Txn).Commit)
		last = last.Join(wait)
		if errors.Is(err, errNoTurn) {
			out[i] = api.Outcome{Err: err}
			continue
		}
		if err != nil {
			return err
		}
	}
	return s.finish(ctx, b.position, last)
}

// BatchKeysOnce implements api.Keyspace. The batch is one transaction, so that it has no effect if its response cannot be stored.
// The keys that need a deciding node come before that transaction.
func (s *Store) BatchKeysOnce(ctx context.Context, o *api.Once, ops []api.Operation, out []api.Outcome, answer func() []byte) error {
	b := keyBatch{store: s.replica.KV, tenant: o.Tenant, position: s.positionOf(ctx)}
	if err := s.runDecidedKeys(ctx, &b, ops, out); err != nil {
		return err
	}
	valuesBefore := b.values
	run := func(t *keyvalue.Txn) error {
		b.values = valuesBefore
		s.runLocalKeys(t, &b, ops, out)
		return nil
	}
	wait, err := s.transact(ctx, b.tenant, b.position, run, func(t *keyvalue.Txn) (commit.Wait, error) {
		return s.commitOnce(t, o, answer())
	})
	if err != nil {
		return err
	}
	return s.finish(ctx, b.position, wait)
}

// runDecidedKeys executes all operations on the keys that need a deciding node, and notes those keys.
func (s *Store) runDecidedKeys(ctx context.Context, b *keyBatch, ops []api.Operation, out []api.Outcome) error {
	for i := range ops {
		if s.needsDecider(ops[i].Put.Cond) {
			if b.decided == nil {
				b.decided = make(map[string]bool)
			}
			b.decided[ops[i].Put.Key] = true
		}
	}
	if b.decided == nil {
		return nil
	}
	chosen := slices.DeleteFunc(slices.Clone(ops), func(op api.Operation) bool { return !b.decided[op.Put.Key] })
	results := make([]api.Outcome, len(chosen))
	err := s.runBatch(ctx, b, chosen, results)
	for i := range ops {
		if b.decided[ops[i].Put.Key] {
			out[i] = results[0]
			results = results[1:]
		}
	}
	return err
}

// runLocalKeys executes the operations that runDecidedKeys has left.
func (s *Store) runLocalKeys(t *keyvalue.Txn, b *keyBatch, ops []api.Operation, out []api.Outcome) {
	for i := range ops {
		if b.decided[ops[i].Put.Key] {
			continue
		}
		if ops[i].Op == wire.OpGet {
			b.getIn(s, t, &ops[i], &out[i])
		} else {
			s.applyWrite(t, &ops[i], &out[i])
		}
	}
}

// commitOnce commits a transaction together with its response, unless the response is nil.
func (s *Store) commitOnce(t *keyvalue.Txn, o *api.Once, response []byte) (commit.Wait, error) {
	if response == nil {
		return t.Commit()
	}
	if len(response) > claim.MaxAnswer {
		return commit.Wait{}, errOnceAnswer
	}
	wait, err := s.replica.Calls.Commit(t, translate.Once(o), response)
	o.Kept = err == nil
	return wait, err
}

var errOnceAnswer = &api.FieldError{
	Field: "Idempotency-Key", Kind: api.ErrTooLarge,
	Reason: fmt.Sprintf("goes with a response of at most %d bytes: divide the batch, or get the values by another one", claim.MaxAnswer),
}

// keyBatch answers the gets of a batch.
type keyBatch struct {
	store    *keyvalue.Store
	tenant   string
	position *keyvalue.Position
	decided  map[string]bool // see runDecidedKeys
	values   int             // bytes, which stay in memory until the response is sent
}

// errBatchAnswer rejects the gets after the response has reached its maximum size.
var errBatchAnswer = &api.FieldError{
	Field: "operations", Reason: fmt.Sprintf("ask for more than %d bytes of values: get the rest by another batch", api.MaxBatchAnswer),
	Kind: api.ErrTooLarge,
}

func (b *keyBatch) get(s *Store, op *api.Operation, out *api.Outcome) {
	if b.values >= api.MaxBatchAnswer {
		out.Err = errBatchAnswer
		return
	}
	e, found, err := b.store.Read(s.node.Now(), b.tenant, op.Put.Key, b.position)
	b.values += e.Size
	out.Record, out.Err = recordOf(&e), keyError(op.Put.Key, found, err)
}

// getIn is get within a transaction, which does not read the members of a set.
func (b *keyBatch) getIn(s *Store, t *keyvalue.Txn, op *api.Operation, out *api.Outcome) {
	e, found, err := t.Get(op.Put.Key)
	if e.Set || b.values >= api.MaxBatchAnswer {
		b.get(s, op, out)
		return
	}
	b.values += e.Size
	out.Record, out.Err = recordOf(&e), keyError(op.Put.Key, found, err)
}

func keyError(key string, found bool, err error) error {
	if err == nil && !found {
		return missingKey(key)
	}
	return translate.Error(err)
}

// applyWrite executes one operation of a batch that is no get.
func (s *Store) applyWrite(t *keyvalue.Txn, op *api.Operation, out *api.Outcome) {
	*out = api.Outcome{} // the transaction may have run before
	found, err := true, error(nil)
	switch op.Op {
	case wire.OpPut:
		out.Written, err = s.putKey(t, &op.Put)
	case wire.OpDelete:
		found, err = t.Delete(op.Put.Key, s.condition(op.Put.Cond))
	case wire.OpIncrement:
		var e keyvalue.Entry
		if e, err = t.IncrementFor(op.Put.Key, op.By, op.Put.TTL); err == nil {
			out.Record = recordOf(&e)
		}
	default:
		err = fmt.Errorf("%w: unknown operation %q", api.ErrInvalid, op.Op)
	}
	out.Err = keyError(op.Put.Key, found, rangeError(err))
}
