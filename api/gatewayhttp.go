package api

import (
	"net/http"

	"github.com/openclaw/clawd/internal/access"
)

// AdmitHTTP is Identify and Admit for an HTTP request whose Authorization header may belong to another service. key is the API
// key that it carries elsewhere. The checks of hosts, origins and proxies of the public listener apply, and so does its
// back-pressure: the call may wait before it returns a QuotaError. The gateway must have a Gate.
func (g *Gateway) AdmitHTTP(r *http.Request, key string, needs access.Right) (*access.Caller, error) {
	now := g.now()
	caller, err := identify(keyedGate{g.gate, key}, r, corrected(now, g.correction))
	if err != nil {
		return nil, err
	}
	if _, err = g.Admit(caller, needs, now); err == nil {
		return caller, nil
	}
	AwaitBackPressure(err, r.Context().Done())
	return nil, err
}

// keyedGate identifies a caller by a key in place of its bearer token.
type keyedGate struct {
	gate Gate
	key  string
}

func (k keyedGate) Identify(_ []byte, from access.Origin, now int64) (*access.Caller, access.Verdict) {
	return k.gate.Identify([]byte(k.key), from, now)
}

func (k keyedGate) CountRejection(_ []byte, now int64) { k.gate.CountRejection([]byte(k.key), now) }

// HTTPStatus returns the status with which the API answers an error.
func HTTPStatus(err error) int {
	p, _ := problemOf(err)
	return p.Status
}

// BodyMemory bounds the memory of the bodies that a gateway keeps. A tenant can use half of it. Its methods may be called
// concurrently.
type BodyMemory struct{ memory *memoryBudget }

// NewBodyMemory returns a bound in bytes; 0 selects the default of Options.MaxHeldBytes.
func NewBodyMemory(bytes int64) *BodyMemory {
	if bytes <= 0 {
		bytes = defaultMaxHeld
	}
	return &BodyMemory{newMemoryBudget(bytes)}
}

// Take acquires n bytes. Errors: ErrUnavailable.
func (m *BodyMemory) Take(t *access.Tenant, n int) error {
	if !m.memory.take(t, int64(n)) {
		return errHeld
	}
	return nil
}

// Give returns n bytes.
func (m *BodyMemory) Give(t *access.Tenant, n int) { m.memory.give(t, int64(n)) }

// Bounds returns the bytes that all tenants together, and that one tenant, can take.
func (m *BodyMemory) Bounds() (all, ofTenant int64) { return m.memory.max, m.memory.ofTenant() }
