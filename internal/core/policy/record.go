package policy

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// A team or a member can be changed on two nodes at once. Suppose that A raises the budget of the
// team "search" from 100 to 200, while B renames that team to "discovery". If the later register
// replaced the whole policy, one of the two confirmed changes would be lost.
//
// So each field has the stamp of the change that set it last, and two states merge field by field.
// Every node ends with a team "discovery" that has a budget of 200. The name is a field like the
// others. A policy is identified by its GroupName, which a rename keeps.
//
// The invariant is that a change is lost only to a later change of the same field, with two
// exceptions. A deletion wins against all edits, even later ones, until the policy is created
// again. And if two valid changes give an invalid policy together, the later one wins with all its
// fields but the name; see takeLater.
//
// Only stamped policies merge in this way: teams, their members and renamed policies. A policy that
// has stamps keeps them. A plain policy is any other one that was written as a whole. It is stored
// without stamps, and the later register replaces it.

// Fields is a set of the parts of a policy that change independently.
type Fields uint8

// The fields.
const (
	FieldName   Fields = 1 << iota
	FieldParent        // as the identity of that policy
	FieldKind          // whether it is a team, and which agents it matches
	FieldModels
	FieldLimits // and all other terms
)

// valueFields are those that a deletion removes.
var valueFields = [...]Fields{FieldParent, FieldKind, FieldModels, FieldLimits}

// Stamp identifies a change, and orders it among the others.
type Stamp struct {
	Version crdt.HLC
	Writer  crdt.NodeID
}

func (s Stamp) compare(o Stamp) int {
	return cmp.Or(cmp.Compare(s.Version, o.Version), cmp.Compare(s.Writer, o.Writer))
}

func (s Stamp) after(o Stamp) bool { return s.compare(o) > 0 }

// MarshalText implements encoding.TextMarshaler.
func (s Stamp) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%v-%v", s.Version, s.Writer), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Stamp) UnmarshalText(text []byte) (err error) {
	version, writer, _ := strings.Cut(string(text), "-")
	if s.Version, err = crdt.ParseHLC(version); err != nil {
		return err
	}
	s.Writer, err = crdt.ParseNodeID(writer)
	return err
}

// Stamps are the last changes of one policy. Equal stamps mean an equal state.
type Stamps struct {
	Created Stamp `json:"created,omitzero"`
	Deleted Stamp `json:"deleted,omitzero"`
	Name    Stamp `json:"name,omitzero"`
	Parent  Stamp `json:"parent,omitzero"`
	Kind    Stamp `json:"kind,omitzero"`
	Models  Stamp `json:"models,omitzero"`
	Limits  Stamp `json:"limits,omitzero"`
}

func (s *Stamps) of(field Fields) *Stamp {
	switch field {
	case FieldName:
		return &s.Name
	case FieldParent:
		return &s.Parent
	case FieldKind:
		return &s.Kind
	case FieldModels:
		return &s.Models
	}
	return &s.Limits
}

func latest(stamps ...Stamp) (last Stamp) {
	for _, s := range stamps {
		if s.after(last) {
			last = s
		}
	}
	return last
}

func (s *Stamps) latest() Stamp {
	return latest(s.Created, s.Deleted, s.Name, s.Parent, s.Kind, s.Models, s.Limits)
}

// record is what is known of one policy. It is immutable once it is shared.
type record struct {
	id       string
	policy   ratelimit.Policy // with the name that it claims, and the name that its parent had
	parentID string           // "" = the parent is known only by its name
	stamps   Stamps
	// stamped is false for a plain policy, and for all that earlier releases write. The register
	// then replaces the policy as a whole.
	stamped bool
	// revokesKeys reports that the deletion was the removal of a member.
	revokesKeys bool
}

// exists is false after a deletion, which also wins against the changes that its node had not seen.
// Only a creation undoes it, because an edit does not move the stamp Created. A policy that was
// created at 1, deleted at 5 and edited at 7 does not exist. If it is created again at 9, it does.
func (r *record) exists() bool { return r.stamps.Created.after(r.stamps.Deleted) }

// isTrace reports whether the record is only what a renamed policy has left under its old name: it
// tells the new name, and nothing else. It has no stamp Deleted, so a merge with the living policy
// deletes nothing, and only brings the name.
func (r *record) isTrace() bool { return !r.exists() && r.stamps.Deleted == Stamp{} }

// trace returns what a tombstone keeps of the record. That lacks the stamp Created, so the result
// does not exist by itself.
func (r *record) trace() *record {
	return &record{
		id: r.id, policy: ratelimit.Policy{Name: r.policy.Name}, stamps: Stamps{Name: r.stamps.Name, Deleted: r.stamps.Deleted},
		stamped: true, revokesKeys: r.revokesKeys,
	}
}

// take copies one field from another record.
func (r *record) take(field Fields, from *record) {
	*r.stamps.of(field) = *from.stamps.of(field)
	to, p := &r.policy, &from.policy
	switch field {
	case FieldName:
		to.Name = p.Name
	case FieldParent:
		to.Parent = p.Parent
		r.parentID = from.parentID
	case FieldKind:
		to.Team = p.Team
		to.Match = p.Match
		to.Envoy = p.Envoy
	case FieldModels:
		to.AllowedModels = p.AllowedModels
	default:
		// FieldLimits is all that the other fields leave. So copy the whole policy, and then
		// restore those.
		others := *r
		r.policy = *p
		for _, other := range [...]Fields{FieldName, FieldParent, FieldKind, FieldModels} {
			r.take(other, &others)
		}
	}
}

// merge returns the later state of each field. If b adds nothing, the result is a itself. Either
// may be nil.
//
// Suppose that a has its name from the stamp 1 and its limits from 4, and b has its name from 5 and
// its limits from 1. The result has b's name and a's limits, in either order.
//
// With three records, the order can matter, because a deletion discards fields and takeLater
// replaces them. The nodes still end with the same policy: a node whose record has something that
// the register lacks writes the record again, and the others merge it; see findRepairs.
func merge(a, b *record) *record {
	if a == nil || b == nil || a == b {
		return cmp.Or(a, b)
	}
	out := new(*a)
	out.stamped = true
	out.stamps.Created = latest(a.stamps.Created, b.stamps.Created)
	if b.stamps.Deleted.after(a.stamps.Deleted) {
		out.stamps.Deleted = b.stamps.Deleted
		out.revokesKeys = b.revokesKeys
	}
	for _, field := range append(valueFields[:], FieldName) {
		if b.stamps.of(field).after(*a.stamps.of(field)) {
			out.take(field, b)
		}
	}
	// A deleted policy keeps only its name and the stamps of that name and of the deletion.
	if !out.exists() {
		out = out.trace()
	}
	// Equal stamps mean an equal state, so b has added nothing.
	if out.stamps == a.stamps {
		return a
	}
	if out.exists() && !out.isValid() {
		out.takeLater(a, b)
	}
	return out
}

// isValid ignores the name of the parent, which may be outdated.
func (r *record) isValid() bool {
	p := r.policy
	p.Parent = parentUnlike(p.Parent, p.Name)
	return p.Validate() == nil
}

// parentUnlike returns the name of a parent, unless the policy itself has taken that name since.
func parentUnlike(parent, name string) string {
	if parent == name {
		return withSuffix(parent, "~former")
	}
	return parent
}

// takeLater is for two changes that give an invalid policy together, which is possible where a rule
// of Validate spans two fields. The later record then counts as a change of all fields but the
// name. A record that is deleted has no fields, so the other one counts as later.
//
// Suppose that a has changed the kind at 4, and b the limits at 5. The result has b's limits and
// b's older kind, all with the stamp 6. With its old stamp, that kind would lose to a's in the next
// merge, and the policy would be invalid again. The new stamp is just above all stamps of both
// records, so every node that merges these two computes the same one.
func (r *record) takeLater(a, b *record) {
	later := a
	if !a.exists() || b.exists() && b.stamps.latest().after(a.stamps.latest()) {
		later = b
	}
	stamp := r.stamps.latest()
	stamp.Version++
	for _, field := range valueFields {
		r.take(field, later)
		*r.stamps.of(field) = stamp
	}
}
