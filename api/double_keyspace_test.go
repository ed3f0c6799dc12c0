package api_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
)

// doubleSession has the number of writes as its position.
type doubleSession struct {
	context.Context
	d *double
}

func (s doubleSession) Position() string {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	return fmt.Sprintf("run.%d", s.d.writes)
}

func (doubleSession) WantReplicas(api.Replicas) {}

func (doubleSession) Decided() string { return "" }

func (d *double) FetchMajority(context.Context) error { return nil }

func (d *double) BeginSession(ctx context.Context, after string) (api.Session, error) {
	switch {
	case strings.Contains(after, "ahead."):
		return nil, api.ErrUnavailable
	case after != "" && !strings.HasPrefix(after, "run."):
		return nil, api.Invalid("Clawd-After", "is no position")
	}
	return doubleSession{ctx, d}, nil
}

// The cluster of the double has four members. Three are alive, and two confirm writes.
func (d *double) CheckReplicas(want api.Replicas) error {
	switch {
	case want > 4:
		return api.Invalid("replicas", "exceeds the 4 members")
	case want == 4 || want == api.ReplicasAll:
		return fmt.Errorf("%w: 3 members are alive", api.ErrUnavailable)
	}
	return nil
}

func (d *double) AwaitReplicas(_ context.Context, want api.Replicas, _ time.Duration) (int, error) {
	if want == 1 || want == 2 {
		return 2, nil
	}
	return 2, api.ErrUnavailable
}

func (d *double) ExpireKey(_ context.Context, _, key string, at time.Time) error {
	leave, err := d.enter(true)
	defer leave()
	rec, there := d.keys[key]
	if !there {
		return api.ErrNotFound
	}
	rec.ExpiresAt = 0
	if !at.IsZero() {
		rec.ExpiresAt = at.UnixMilli()
	}
	d.keys[key] = rec
	return err
}

func (d *double) AddMembers(_ context.Context, _, key string, members []string, ttl time.Duration) (int, error) {
	return d.changeSet(key, func(rec *api.Record) {
		if ttl > 0 {
			rec.ExpiresAt = putExpires
		}
		for _, m := range members {
			if !slices.Contains(rec.Members, m) {
				rec.Members = append(rec.Members, m)
			}
		}
	})
}

func (d *double) RemoveMembers(_ context.Context, _, key string, members []string) (int, error) {
	n, err := d.changeSet(key, func(rec *api.Record) {
		rec.Members = slices.DeleteFunc(rec.Members, func(m string) bool { return slices.Contains(members, m) })
	})
	return -n, err
}

// changeSet returns by how many members a set has grown.
func (d *double) changeSet(key string, change func(*api.Record)) (int, error) {
	leave, err := d.enter(true)
	defer leave()
	rec, there := d.keys[key]
	if there && !rec.Set {
		return 0, api.ErrConflict
	}
	before := len(rec.Members)
	rec.Key, rec.Set = key, true
	change(&rec)
	d.keys[key] = rec
	return len(rec.Members) - before, err
}

func (d *double) DeleteKeys(_ context.Context, _, prefix string, _ int) (deleted int, more bool, err error) {
	leave, err := d.enter(true)
	defer leave()
	for key := range d.keys {
		if strings.HasPrefix(key, prefix) {
			delete(d.keys, key)
			deleted++
		}
	}
	return deleted, false, err
}

func (d *double) WatchContent(ctx context.Context, tenant, prefix string) (api.Subscription, error) {
	return d.WatchKeys(ctx, tenant, prefix, "content")
}

func (d *double) BatchKeysOnce(ctx context.Context, o *api.Once, ops []api.Operation, out []api.Outcome, answer func() []byte) error {
	if err := d.BatchKeys(ctx, o.Tenant, ops, out); err != nil {
		return err
	}
	if stored := answer(); stored != nil {
		return d.KeepOnce(ctx, o, stored)
	}
	return nil
}
