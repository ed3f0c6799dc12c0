package service

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
)

// objectTimeout is how long the creation of an object waits for other nodes to learn its owner.
const objectTimeout = time.Second

// objectKey has a constant size, whatever a provider or a caller sends as an ID.
func objectKey(id string) string {
	sum := sha256.Sum256([]byte(id))
	return base64.RawURLEncoding.EncodeToString(sum[:18])
}

// ObjectOwner implements sidecar.Objects.
func (s *Service) ObjectOwner(ctx context.Context, id string) (string, error) {
	record, err := s.Store.GetKey(ctx, crdt.ObjectsTenant, objectKey(id))
	if errors.Is(err, api.ErrNotFound) {
		return api.DefaultTenant, nil
	}
	return string(record.Value), err
}

// RecordObject implements sidecar.Objects.
func (s *Service) RecordObject(ctx context.Context, id, tenant string, lifetime time.Duration) error {
	return s.recordFirst(ctx, objectKey(id), []byte(tenant), lifetime)
}

// recordFirst stores a record unless its key has one. Another node may decide that, and this node
// then waits until it can read the key's record itself.
func (s *Service) recordFirst(ctx context.Context, key string, value []byte, lifetime time.Duration) error {
	session, err := s.Store.BeginSession(ctx, "")
	if err != nil {
		return err
	}
	session.WantReplicas(1) // Model calls go on without a majority, and the provider gives each ID to one caller.
	ifNew := api.Condition{NoneMatch: []string{"*"}}
	_, err = s.Store.PutKey(session, api.Put{Tenant: crdt.ObjectsTenant, Key: key, Value: value, TTL: lifetime, Cond: ifNew})
	if err != nil && !errors.Is(err, api.ErrPrecondition) {
		return err
	}
	if err == nil && s.Store.Clustered() && s.Store.CheckReplicas(api.ReplicasAll) == nil {
		// The next call of the program may reach another node. A node that is late gets the record with the next push.
		_, _ = s.Store.AwaitReplicas(session, api.ReplicasAll, s.Store.FarTimeout(objectTimeout))
	}
	_, err = s.Store.BeginSession(ctx, session.Position())
	return err
}

// ForgetObject implements sidecar.Objects.
func (s *Service) ForgetObject(ctx context.Context, id string) error {
	err := s.Store.DeleteKey(ctx, crdt.ObjectsTenant, objectKey(id), api.Condition{})
	if errors.Is(err, api.ErrNotFound) {
		return nil
	}
	return err
}
