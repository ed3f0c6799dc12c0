package service

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"time"

	"github.com/openclaw/clawd/api"
)

// objectsTenant has the records of the objects at providers in its store. No key can belong to it, because the API refuses names with control
// characters.
const objectsTenant = "\tobjects"

// objectTimeout is how long the creation of an object waits for other nodes to learn its owner.
const objectTimeout = time.Second

// objectKey has a constant size, whatever a provider or a caller sends as an ID.
func objectKey(id string) string {
	sum := sha256.Sum256([]byte(id))
	return base64.RawURLEncoding.EncodeToString(sum[:18])
}

// ObjectOwner implements sidecar.Objects.
func (s *Service) ObjectOwner(ctx context.Context, id string) (string, error) {
	record, err := s.Store.GetKey(ctx, objectsTenant, objectKey(id))
	if errors.Is(err, api.ErrNotFound) {
		return api.DefaultTenant, nil
	}
	return string(record.Value), err
}

// RecordObject implements sidecar.Objects.
func (s *Service) RecordObject(ctx context.Context, id, tenant string, lifetime time.Duration) error {
	return s.recordFirst(ctx, objectKey(id), []byte(tenant), lifetime)
}

// recordFirst stores a record unless its key has one.
func (s *Service) recordFirst(ctx context.Context, key string, value []byte, lifetime time.Duration) error {
	_, err := s.Store.PutKey(ctx, api.Put{Tenant: objectsTenant, Key: key, Value: value, TTL: lifetime, Cond: api.Condition{NoneMatch: []string{"*"}}})
	if errors.Is(err, api.ErrPrecondition) {
		return nil
	}
	if err == nil && s.Store.Clustered() && s.Store.CheckReplicas(api.ReplicasAll) == nil {
		// The next call of the program may reach another node. A node that is late gets the record with the next push.
		_, _ = s.Store.AwaitReplicas(ctx, api.ReplicasAll, s.Store.FarTimeout(objectTimeout))
	}
	return err
}

// ForgetObject implements sidecar.Objects.
func (s *Service) ForgetObject(ctx context.Context, id string) error {
	err := s.Store.DeleteKey(ctx, objectsTenant, objectKey(id), api.Condition{})
	if errors.Is(err, api.ErrNotFound) {
		return nil
	}
	return err
}
