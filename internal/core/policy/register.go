package policy

import (
	"bytes"
	"cmp"
	"encoding/json"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// This file converts between a record and the register that stores it.
//
// Teams, their members and renamed policies are stamped: each field has a stamp. Two states of such
// a policy merge field by field, and the later stamp wins; see record.go. Any other policy is
// plain, as is all that earlier releases write. It is stored without a Lineage, and the later
// register replaces it as a whole.
//
// The ID of a policy is the name in the keys of the buckets that its agents share, and a rename
// keeps it. If the team "search" becomes "discovery", the register "discovery" has the CountsAs
// "search". The ID and the name that a policy claims are stored only if they differ from the name
// of the register.

// Change is the register of a policy.
type Change struct {
	Key      crdt.RegisterKey
	Register crdt.Register
}

// homeTenant is the tenant whose policies are stored without a tenant.
const homeTenant = "default"

// storedTenant is the tenant of a policy's register.
func storedTenant(tenant string) string {
	if tenant == homeTenant {
		return ""
	}
	return tenant
}

// TenantOf is the reverse of Key.
func TenantOf(key crdt.RegisterKey) string { return cmp.Or(key.Tenant, homeTenant) }

// Key returns the register of a policy.
func Key(tenant, name string) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpacePolicy, Tenant: storedTenant(tenant), Name: name}
}

// Lineage is what the register of a team or a member has beside the policy, so that simultaneous
// changes can be merged; see record.go. A tombstone has no value, and keeps the lineage in its
// metadata.
type Lineage struct {
	// ID is the CountsAs of a tombstone.
	ID string `json:"id,omitempty"`
	// Name is the name that the policy claims, unless it is that of the register.
	Name        string `json:"name,omitempty"`
	ParentID    string `json:"parent_id,omitempty"`
	RevokesKeys bool   `json:"revokes_keys,omitempty"`
	Stamps      Stamps `json:"stamps"`
}

// named returns the policy of the record under a name.
func (r *record) named(name string) ratelimit.Policy {
	p := r.policy
	p.Name = name
	p.CountsAs = ""
	if r.id != name {
		p.CountsAs = r.id
	}
	return p
}

// encode returns the register in which the record has a name. The result has no version.
func (r *record) encode(name string) (reg crdt.Register, err error) {
	lineage := &Lineage{ParentID: r.parentID, RevokesKeys: r.revokesKeys, Stamps: r.stamps}
	if r.policy.Name != name {
		lineage.Name = r.policy.Name
	}
	if !r.stamped {
		lineage = nil
	}
	if r.exists() {
		stored := Store(r.named(name))
		stored.Lineage = lineage
		reg.Value, err = json.Marshal(stored)
		return reg, err
	}
	reg.Deleted = true
	if lineage == nil {
		return reg, nil
	}
	if r.id != name {
		lineage.ID = r.id
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // two escaped names could exceed crdt.MaxMetaBytes
	err = encoder.Encode(lineage)
	reg.Meta = string(bytes.TrimSpace(text.Bytes()))
	return reg, err
}

// decode is the reverse of encode. The record is nil for the tombstone of a plain policy, which has
// no metadata.
func decode(c *Change) (r *record, readable bool) {
	var lineage *Lineage
	r = new(record)
	switch {
	case c.Register.Deleted && c.Register.Meta == "":
		return nil, true
	case c.Register.Deleted:
		if json.Unmarshal([]byte(c.Register.Meta), &lineage) != nil || lineage == nil {
			return nil, false
		}
		r.id = cmp.Or(lineage.ID, c.Key.Name)
	default:
		if r.policy, lineage, readable = load(c.Register.Value); !readable {
			return nil, false
		}
		r.id = cmp.Or(r.policy.CountsAs, c.Key.Name)
	}
	r.policy.Name = c.Key.Name
	if lineage == nil {
		r.stampWhole(Stamp{c.Register.Version, c.Register.Writer})
		return r, true
	}
	r.policy.Name = cmp.Or(lineage.Name, c.Key.Name)
	r.parentID = lineage.ParentID
	r.revokesKeys = lineage.RevokesKeys
	r.stamps = lineage.Stamps
	r.stamped = true
	// The stamps must agree with the register: a policy exists exactly if its register is no
	// tombstone.
	if cmp.Or(crdt.ValidName(r.id), crdt.ValidName(r.policy.Name)) != nil || r.exists() == c.Register.Deleted {
		return nil, false
	}
	return r, true
}

// stampWhole gives every field the same stamp. A plain policy stores no stamps, so its register's
// own version stands for all of them. The version is at least 1, because a record exists only if
// Created is later than Deleted, which is zero here. The name gets the stamp only if it differs
// from the ID, which means that the policy was renamed.
func (r *record) stampWhole(stamp Stamp) {
	stamp.Version = max(stamp.Version, 1)
	r.stamps = Stamps{Created: stamp, Parent: stamp, Kind: stamp, Models: stamp, Limits: stamp}
	if r.id != r.policy.Name {
		r.stamps.Name = stamp
	}
}

// RevokesKeys reports whether a register is the tombstone of a member that was removed with its
// keys.
func RevokesKeys(c Change) bool {
	r, _ := decode(&c)
	return r != nil && !r.exists() && r.revokesKeys
}
