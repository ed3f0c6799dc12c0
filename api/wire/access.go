package wire

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
)

// Patterns is a list of names and globs: an array in JSON, and one on each line in Go, so that structs with it are comparable.
type Patterns string

// PatternsOf returns a list of patterns.
func PatternsOf(list ...string) Patterns { return Patterns(strings.Join(list, "\n")) }

// List returns the patterns.
func (p Patterns) List() []string {
	if p == "" {
		return []string{}
	}
	return strings.Split(string(p), "\n")
}

// MarshalJSON implements json.Marshaler.
func (p Patterns) MarshalJSON() ([]byte, error) { return json.Marshal(p.List()) }

// UnmarshalJSON implements json.Unmarshaler. It rejects an empty array, which would become the absence of a restriction.
func (p *Patterns) UnmarshalJSON(data []byte) error {
	var list []string
	if err := json.Unmarshal(data, &list); err != nil {
		return errors.New("want an array of names and patterns")
	}
	if list != nil && len(list) == 0 || slices.ContainsFunc(list, func(s string) bool { return s == "" || strings.Contains(s, "\n") }) {
		return errors.New("want at least one name or pattern, and none that is empty or has a line break")
	}
	*p = PatternsOf(list...)
	return nil
}

// States of an API key.
const (
	KeyLive    = "live"
	KeyExpired = "expired"
	KeyRevoked = "revoked"
)

// APIKey describes an API key. Key is set only in the response that creates it; it cannot be shown again.
type APIKey struct {
	ID        string   `json:"id"`
	Key       string   `json:"key,omitempty"`
	Prefix    string   `json:"prefix"` // start of the key
	Role      string   `json:"role"`
	Tenant    string   `json:"tenant"`
	Name      string   `json:"name,omitempty"`
	State     string   `json:"state"`
	CreatedAt string   `json:"created_at"`
	CreatedBy string   `json:"created_by,omitempty"` // ID of a key
	ExpiresAt *string  `json:"expires_at"`           // null = never
	Replaces  string   `json:"replaces,omitempty"`   // ID of the key that it replaces
	Agents    Patterns `json:"agents,omitempty"`
	KVPrefix  string   `json:"kv_prefix,omitempty"`
	Policy    string   `json:"policy,omitempty"` // has the budget; only in the response that creates both
	Lead      bool     `json:"lead,omitempty"`   // see MemberSettings
}

// NewAPIKey is the body of POST /v1/keys.
type NewAPIKey struct {
	Role             string `json:"role"`
	Tenant           string `json:"tenant,omitempty"` // default: the caller's
	Name             string `json:"name,omitempty"`
	ExpiresInSeconds int64  `json:"expires_in_seconds,omitempty"` // 0 = never
	// Agents and KVPrefix are the scope. A key with one of them reaches only these agents, and only the keys of the store that
	// have this prefix. A key with neither reaches its whole tenant.
	Agents   Patterns `json:"agents,omitempty"`
	KVPrefix string   `json:"kv_prefix,omitempty"`
	// Budget is a list of [UNIT=]AMOUNT/PERIOD[@ZONE], separated by commas, such as "5/day,tokens=2000000/month". The node stores
	// it in the policy that has the name of the one element of Agents.
	Budget string `json:"budget,omitempty"`
	// Models are the only models that the agents may call, as patterns. The node stores them in the same policy.
	Models Patterns `json:"models,omitempty"`
}

// RotateAPIKey is the body of POST /v1/keys/{id}/rotate.
type RotateAPIKey struct {
	GraceSeconds int64 `json:"grace_seconds,omitempty"` // time for which the old key stays valid
}

// APIKeyList answers GET /v1/keys, ordered by id.
type APIKeyList struct {
	Keys []APIKey `json:"keys"`
	Next string   `json:"next,omitempty"`
}

// Quota bounds the resources of a tenant; 0 or absent = no bound.
type Quota struct {
	RequestsPerSecond int64 `json:"requests_per_second,omitempty"`
	Agents            int64 `json:"agents,omitempty"`
	KVBytes           int64 `json:"kv_bytes,omitempty"`
	Holds             int64 `json:"holds,omitempty"`
	Watchers          int64 `json:"watchers,omitempty"`
	MergeShare        int64 `json:"merge_share,omitempty"` // changed buckets per second and node
}

// NewTenant is the body of PUT /v1/tenants/{tenant}.
type NewTenant struct {
	Quota Quota `json:"quota"`
}

// Tenant is a tenant with its quotas and their usage on the responding node.
type Tenant struct {
	Tenant    string      `json:"tenant"`
	Quota     Quota       `json:"quota"`
	Usage     TenantUsage `json:"usage"`
	CreatedAt string      `json:"created_at,omitempty"`
}

// TenantUsage is this node's view.
type TenantUsage struct {
	Agents   int64  `json:"agents"`
	KVBytes  int64  `json:"kv_bytes"`
	Holds    int64  `json:"holds"`
	Watchers int64  `json:"watchers"`
	Refused  uint64 `json:"refused"` // requests rejected by a quota since the node started
}

// TenantList answers GET /v1/tenants, ordered by name.
type TenantList struct {
	Tenants []Tenant `json:"tenants"`
	Next    string   `json:"next,omitempty"`
}

// Identity describes the caller, as the responding node authenticated it.
type Identity struct {
	Tenant   string   `json:"tenant"`
	Role     string   `json:"role"`
	Key      string   `json:"key,omitempty"` // id; absent without a key
	Rights   []string `json:"rights"`        // see /openapi.yaml
	Agents   Patterns `json:"agents,omitempty"`
	KVPrefix string   `json:"kv_prefix,omitempty"`
	Lead     bool     `json:"lead,omitempty"`    // see MemberSettings
	Contact  string   `json:"contact,omitempty"` // see Sidecar
}
