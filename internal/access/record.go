package access

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// KeyRecord is the stored form of a key. It is written once. A separate record ([Ending]) ends a key early, so that a late
// write of one node cannot restore a key that another node has revoked.
type KeyRecord struct {
	Role    Role   `json:"role"`
	Tenant  string `json:"tenant"`
	Hash    string `json:"hash"` // SHA-256 of the secret, hex
	Name    string `json:"name,omitempty"`
	Created int64  `json:"created"`           // unix ms
	By      string `json:"by,omitempty"`      // ID of the key that created it
	Expires int64  `json:"expires,omitempty"` // unix ms, 0 = never
	Rotated string `json:"rotated,omitempty"` // ID of the key that it replaces
	Scope   Scope  `json:"scope,omitzero"`
	// PolicyVersion is that of the policy which was created for the limits of the key, if any.
	PolicyVersion string `json:"policy_version,omitempty"`
	// Budgeted and Member report that the agents of the key had a budget, or were a member of a team, when the key was issued.
	Budgeted bool `json:"budgeted,omitempty"`
	Member   bool `json:"member,omitempty"`
	// ByLead is the lead who has made the key or one that it replaces, and may have kept a copy.
	ByLead string `json:"by_lead,omitempty"`
}

// rights returns the rights of the key. A lead's key makes no calls, so nobody gives it to an agent,
// which could then raise its own budget.
func (r *KeyRecord) rights() uint32 {
	if r.Scope.Leads != "" {
		return r.Role.rights() &^ (1<<Consume | 1<<Store)
	}
	return r.Role.rights()
}

// scopedRole precedes the role in the stored form of a key with a scope. Versions without scopes ignore unknown members, but
// reject an unknown role, so they never accept such a key without its scope.
const scopedRole = "scoped:"

// Encode returns the stored form.
func (r KeyRecord) Encode() []byte {
	if r.Scope != (Scope{}) {
		r.Role = scopedRole + r.Role
	}
	return encode(r)
}

// ParseKeyRecord reads a stored record.
func ParseKeyRecord(b []byte) (r KeyRecord, err error) {
	if err := json.Unmarshal(b, &r); err != nil {
		return r, fmt.Errorf("key record: %w", err)
	}
	role, scoped := strings.CutPrefix(string(r.Role), scopedRole)
	if r.Role = Role(role); !r.Role.Known() || r.Tenant == "" {
		return r, errors.New("key record: no such role, or no tenant")
	}
	if scoped != (r.Scope != Scope{}) || r.Scope.Fits(r.Role) != nil {
		return r, errors.New("key record: the scope does not fit the role")
	}
	_, err = r.hash()
	return r, err
}

func (r *KeyRecord) hash() (h [sha256.Size]byte, err error) {
	if len(r.Hash) != hex.EncodedLen(len(h)) { // a longer text would overflow h
		return h, errors.New("key record: the hash is not one of SHA-256")
	}
	if _, err := hex.Decode(h[:], []byte(r.Hash)); err != nil {
		return h, errors.New("key record: the hash is not one of SHA-256")
	}
	return h, nil
}

// HashText returns a hash as records contain it.
func HashText(h [sha256.Size]byte) string { return hex.EncodeToString(h[:]) }

// Ending ends a key early.
type Ending struct {
	At int64  `json:"at"` // unix ms; a future time leaves a grace period
	By string `json:"by,omitempty"`
}

// Encode is the stored form.
func (e Ending) Encode() []byte { return encode(e) }

// ParseEnding reads a stored ending.
func ParseEnding(b []byte) (e Ending, err error) {
	if err := json.Unmarshal(b, &e); err != nil {
		return e, fmt.Errorf("ending of a key: %w", err)
	}
	return e, nil
}

// Suffixes of the key ID in the names of the registers with an Ending. A revocation is permanent, whatever its time and
// later writes. A replacement takes effect at its time.
const (
	RevokedSuffix  = "/revoked"
	ReplacedSuffix = "/replaced"
)

// Quota bounds the resources of one tenant. 0 = no bound.
type Quota struct {
	RequestsPerSecond int64 `json:"requests_per_second,omitempty"` // in the cluster; each check of a batch counts
	Agents            int64 `json:"agents,omitempty"`              // used within the last day
	KVBytes           int64 `json:"kv_bytes,omitempty"`            // keys and values
	Holds             int64 `json:"holds,omitempty"`               // open
	Watchers          int64 `json:"watchers,omitempty"`            // open change streams on one node
	MergeShare        int64 `json:"merge_share,omitempty"`         // buckets and keys changed per second on one node
}

// QuotaName is one of the bounds of a quota.
type QuotaName uint8

// The bounds of a quota.
const (
	RequestsPerSecond QuotaName = iota
	Agents
	KVBytes
	Holds
	Watchers
	MergeShare
)

var quotas = [...]string{"requests_per_second", "agents", "kv_bytes", "holds", "watchers", "merge_share"}

// QuotaNames returns all bounds, in order.
func QuotaNames() []QuotaName {
	return []QuotaName{RequestsPerSecond, Agents, KVBytes, Holds, Watchers, MergeShare}
}

// Rate reports whether the bound is per second. The others bound how much exists at a time.
func (q QuotaName) Rate() bool { return q == RequestsPerSecond || q == MergeShare }

// String returns the name of the bound in the API.
func (q QuotaName) String() string { return quotas[q] }

// Of returns the bound, 0 = none.
func (q QuotaName) Of(o Quota) int64 {
	return [...]int64{o.RequestsPerSecond, o.Agents, o.KVBytes, o.Holds, o.Watchers, o.MergeShare}[q]
}

// BoundError reports that a tenant has reached a bound of its quota.
type BoundError struct {
	Tenant string
	Quota  QuotaName
	Wait   time.Duration // until the same request might pass, 0 = unknown
}

func (e *BoundError) Error() string {
	return "tenant " + strconv.Quote(e.Tenant) + " has reached its quota of " + e.Quota.String()
}

// Exceeds counts a rejection by a quota and returns its error.
func (t *Tenant) Exceeds(q QuotaName, wait time.Duration) error {
	t.Refuse(q)
	return &BoundError{Tenant: t.name, Quota: q, Wait: wait}
}

// bounding reports whether the limiter must check the quota, in addition to the admission of requests.
func (q Quota) bounding() bool { return q.Agents|q.KVBytes|q.Holds|q.MergeShare != 0 }

// TenantRecord is the stored form of a tenant.
type TenantRecord struct {
	Quota   Quota `json:"quota"`
	Created int64 `json:"created"` // unix ms
}

// Encode is the stored form.
func (r TenantRecord) Encode() []byte { return encode(r) }

// ParseTenantRecord reads a stored record.
func ParseTenantRecord(b []byte) (r TenantRecord, err error) {
	if err := json.Unmarshal(b, &r); err != nil {
		return r, fmt.Errorf("tenant record: %w", err)
	}
	return r, nil
}

func encode(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Errorf("encode %T: %w", v, err)) // strings and numbers always have a JSON form
	}
	return b
}
