package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/node/bucket"
	"github.com/openclaw/clawd/node/commit"
	"github.com/openclaw/clawd/node/keyvalue"
)

// GetKey implements api.Store.
func (s *Service) GetKey(_ context.Context, tenant, key string) (api.Record, error) {
	if err := s.loaded(); err != nil {
		return api.Record{}, err
	}
	e, err := s.replica.KV.Get(s.Now(), tenant, key)
	if err != nil {
		return api.Record{}, apiError(err)
	}
	return recordOf(&e), nil
}

func recordOf(e *keyvalue.Entry) api.Record {
	r := api.Record{
		Key: e.Key, Counter: e.Counter, Number: e.Number,
		Value: e.Value, ContentType: e.ContentType, ExpiresAt: e.ExpiresAt,
	}
	if !e.Counter {
		r.Version = revisionText(e.Version, e.Writer)
	}
	return r
}

// ListKeys implements api.Store.
func (s *Service) ListKeys(_ context.Context, page api.Page, values bool) ([]api.Listed, bool, error) {
	if err := s.loaded(); err != nil {
		return nil, false, err
	}
	list, more, err := s.replica.KV.List(s.Now(), page.Tenant, keyvalue.Page{
		Prefix: page.Prefix, After: page.After, Limit: page.Limit, Values: values, MaxBytes: page.MaxBytes,
	})
	if err != nil {
		return nil, false, apiError(err)
	}
	out := make([]api.Listed, len(list))
	for i := range list {
		out[i] = api.Listed{Record: recordOf(&list[i]), Size: list[i].Size}
	}
	return out, more, nil
}

// PutKey implements api.Store.
func (s *Service) PutKey(ctx context.Context, put api.Put) (api.Written, error) {
	if err := s.loaded(); err != nil {
		return api.Written{}, err
	}
	w, wait, err := s.putKey(put)
	if err := s.Durably(ctx, wait, err); err != nil {
		return api.Written{}, err
	}
	return w, nil
}

func (s *Service) putKey(put api.Put) (api.Written, commit.Wait, error) {
	e, created, wait, err := s.replica.KV.Put(s.Now(), put.Tenant, put.Key, keyvalue.Write{
		Value: put.Value, ContentType: put.ContentType, TTL: put.TTL, Cond: condition(put.Cond),
	})
	return api.Written{Version: revisionText(e.Version, e.Writer), Created: created}, wait, err
}

// condition adapts a condition of the API to the entries of the replica.
func condition(c api.Condition) func(keyvalue.Entry, bool) error {
	if c.Match == nil && c.NoneMatch == nil {
		return nil
	}
	return func(have keyvalue.Entry, found bool) error {
		version := ""
		if !have.Counter {
			version = revisionText(have.Version, have.Writer)
		}
		return c.Check(found, version)
	}
}

// DeleteKey implements api.Store.
func (s *Service) DeleteKey(ctx context.Context, tenant, key string, cond api.Condition) error {
	if err := s.loaded(); err != nil {
		return err
	}
	wait, err := s.replica.KV.Delete(s.Now(), tenant, key, condition(cond))
	return s.Durably(ctx, wait, err)
}

// IncrementKey implements api.Store.
func (s *Service) IncrementKey(ctx context.Context, tenant, key string, by int64) (int64, error) {
	if err := s.loaded(); err != nil {
		return 0, err
	}
	value, wait, err := s.increment(tenant, key, by)
	if err := s.Durably(ctx, wait, err); err != nil {
		return 0, err
	}
	return value, nil
}

func (s *Service) increment(tenant, key string, by int64) (int64, commit.Wait, error) {
	value, wait, err := s.replica.KV.Increment(s.Now(), tenant, key, by)
	if errors.Is(err, bucket.ErrOverflow) {
		err = api.Invalid("by", "takes the counter out of range")
	}
	return value, wait, err
}

// BatchKeys implements api.Store.
func (s *Service) BatchKeys(ctx context.Context, tenant string, ops []api.Operation, out []api.Outcome) error {
	if err := s.loaded(); err != nil {
		return err
	}
	var last commit.Wait
	values := 0 // bytes, which stay in memory until the response is sent
	for i := range ops {
		if ops[i].Op == wire.OpGet && values >= api.MaxBatchAnswer {
			out[i].Err = errBatchAnswer
			continue
		}
		wait, err := s.apply(tenant, &ops[i], &out[i])
		out[i].Err = apiError(err)
		values += len(out[i].Record.Value)
		last = last.Join(wait)
	}
	return s.Wait(ctx, last)
}

// errBatchAnswer rejects the gets after the response has reached its maximum size.
var errBatchAnswer = &api.FieldError{
	Field: "operations", Reason: fmt.Sprintf("ask for more than %d bytes of values: get the rest by another batch", api.MaxBatchAnswer),
	Kind: api.ErrTooLarge,
}

// apply executes one operation of a batch, without waiting for the disk.
func (s *Service) apply(tenant string, op *api.Operation, out *api.Outcome) (wait commit.Wait, err error) {
	switch op.Op {
	case wire.OpGet:
		var e keyvalue.Entry
		if e, err = s.replica.KV.Get(s.Now(), tenant, op.Put.Key); err == nil {
			out.Record = recordOf(&e)
		}
	case wire.OpPut:
		op.Put.Tenant = tenant
		out.Written, wait, err = s.putKey(op.Put)
	case wire.OpDelete:
		wait, err = s.replica.KV.Delete(s.Now(), tenant, op.Put.Key, condition(op.Put.Cond))
	case wire.OpIncrement:
		out.Record = api.Record{Key: op.Put.Key, Counter: true}
		out.Record.Number, wait, err = s.increment(tenant, op.Put.Key, op.By)
	default:
		err = fmt.Errorf("%w: unknown operation %q", api.ErrInvalid, op.Op)
	}
	return wait, err
}

// ExpireKey sets when a key of the store expires; the zero time is never. Errors: api.ErrNotFound, api.ErrUnavailable, quotas.
func (s *Service) ExpireKey(ctx context.Context, tenant, key string, at time.Time) error {
	if err := s.loaded(); err != nil {
		return err
	}
	ms := int64(0)
	if !at.IsZero() {
		ms = at.UnixMilli()
	}
	wait, err := s.replica.KV.Expire(s.Now(), tenant, key, ms)
	return s.Durably(ctx, wait, err)
}

// CountKey makes a counter of a value that is a number. Errors: api.ErrConflict (it is no number), api.ErrUnavailable, quotas.
func (s *Service) CountKey(_ context.Context, tenant, key string) error {
	if err := s.loaded(); err != nil {
		return err
	}
	return apiError(s.replica.KV.Count(s.Now(), tenant, key))
}
