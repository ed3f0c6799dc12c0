package service

import (
	"context"
	"time"
)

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
