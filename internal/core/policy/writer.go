package policy

import (
	"reflect"
	"strconv"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// Policies merge field by field, and the later stamp of a field wins; see record.go. The invariant
// of a writer is therefore that an edit stamps only the fields that it states or changes.
// Otherwise, it would undo a simultaneous change of another field with a value that it has merely
// copied.
//
// That also holds for a new policy. Suppose that A creates the team "search" with a budget of 100,
// and B a moment later creates the same team with only a list of models. B gives its empty limits
// the earliest possible stamp, so the merged team has both the budget and the list. With B's own
// stamp on every field, the team would have no budget. An edit that replaces a whole policy is
// different: it also states the models and limits that it leaves empty.
//
// The identity of a policy is its GroupName, which a rename keeps. Records with the same identity
// merge. CountsAs has the identity if it differs from the name.
//
// Beside the stamps of its fields, a record has the stamps Created and Deleted. The policy exists
// if Created is the later one. An edit of an existing policy moves neither, so it cannot undo a
// deletion that its node has not seen.

// Writer turns one edit of a tenant's policies into registers.
type Writer struct {
	before *tenant
	tenant string
	stamp  Stamp
}

// Writer returns the writer of an edit. The stamp must be later than LastChange of each policy
// that the edit changes.
func (s *Set) Writer(tenant string, stamp Stamp) *Writer {
	return &Writer{before: s.of(tenant), tenant: tenant, stamp: stamp}
}

// LastChange returns the version of the last change of a policy, also of a deleted one, by its
// GroupName.
func (s *Set) LastChange(tenant, id string) crdt.HLC {
	if r := s.of(tenant).records[id]; r != nil {
		return r.stamps.latest().Version
	}
	return 0
}

// NewGroupName returns the GroupName of a new policy. That is normally its name. But a renamed
// policy keeps its first name as its GroupName, even after its deletion. The new policy then gets
// a suffix, so that the two do not merge. Nodes that create the policy at the same time choose the
// same result.
func (s *Set) NewGroupName(tenant, name string) string {
	records := s.of(tenant).records
	id, suffix := name, crdt.HLC(0)
	for {
		holder := records[id]
		// The identity is free if no policy has had it, or if a deleted policy of the same name
		// has. Otherwise, the suffix follows from the holder's stamps, which are equal on all nodes
		// that have received the same changes of it.
		if holder == nil || !holder.exists() && holder.policy.Name == name {
			return id
		}
		suffix = max(suffix+1, latest(holder.stamps.Created, holder.stamps.Deleted).Version)
		id = withSuffix(name, "~"+strconv.FormatUint(uint64(suffix), 36))
	}
}

// Put is one policy that an edit writes.
type Put struct {
	Policy *ratelimit.Policy
	// Parent is the policy above it after the edit; nil if there is none.
	Parent *ratelimit.Policy
	// Whole reports that the edit replaces the policy. Otherwise, it changes only Fields.
	Whole  bool
	Fields Fields
	// Replaces is the register that has the name so far.
	Replaces *crdt.Register
}

// Put returns the register of a policy.
func (w *Writer) Put(put Put) (Change, error) {
	p := put.Policy
	// wanted begins with the stamp of this edit on Created and on every field. update copies only
	// some fields from it, and create lowers the stamps of the fields that the edit does not state.
	wanted := &record{id: p.GroupName(), policy: withStoredInlineMode(*p)}
	wanted.stampWhole(w.stamp)
	wanted.stamps.Name = w.stamp
	have := w.before.records[wanted.id]
	// A plain policy is stored without stamps, and the later write replaces it as a whole. That
	// suits only an edit that states the whole policy. Teams, their members and renamed policies
	// have stamps, and a policy that has them keeps them.
	isPlain := put.Whole && !isTeamOrRenamed(p) && !isTeamOrRenamed(put.Parent) && (have == nil || !have.stamped)
	switch {
	case isPlain:
		return w.change(p.Name, wanted)
	case have != nil && have.exists():
		wanted = w.update(have, wanted, &put)
	default:
		w.create(have, wanted, &put)
	}
	wanted.policy.Parent = p.Parent
	// The record names its parent by identity. If that parent has not arrived, or only as a trace,
	// another policy may have its name for the time being. The record then keeps the identity that
	// it has, so that the edit does not move it to that other policy.
	//
	// If the edit itself sets the parent, parentID is empty here, because wanted began without one.
	// The record then always gets the identity of put.Parent.
	named := w.before.records[wanted.parentID]
	awaitsParent := wanted.parentID != "" && (named == nil || named.isTrace())
	if put.Parent != nil && !awaitsParent {
		wanted.parentID = put.Parent.GroupName()
	}
	wanted.stamped = true
	return w.change(p.Name, wanted)
}

// update returns have with the fields that an edit states or changes. take copies the value of a
// field together with its stamp, so all other fields keep their old stamps. If have is from the
// stamp 3, and an edit at 8 sets the models, the limits keep the stamp 3. Limits that another node
// has set at 7 thus win in the merge.
//
// The name, the parent and the kind count as changed if they differ from was, the policy in effect
// on this node. A whole policy thus does not undo a simultaneous rename.
func (w *Writer) update(have, wanted *record, put *Put) *record {
	was, is := w.before.byName[w.before.names[have.id]].policy, put.Policy
	fields := put.Fields
	if put.Whole {
		fields |= FieldModels | FieldLimits
	}
	if is.Name != was.Name {
		fields |= FieldName
	}
	if w.parentID(was) != idOf(put.Parent) {
		fields |= FieldParent
	}
	if is.Team != was.Team || is.Match != was.Match || !reflect.DeepEqual(is.Envoy, was.Envoy) {
		fields |= FieldKind
	}
	next := new(*have)
	for _, field := range append(valueFields[:], FieldName) {
		if fields&field != 0 {
			next.take(field, wanted)
		}
	}
	// A whole policy without a parent always stamps that field. If the former parent is missing on
	// this node, the comparison above finds no change, and the record would keep that parent.
	if put.Whole && is.Parent == "" {
		next.take(FieldParent, wanted)
	}
	return next
}

// create stamps the record of a new policy. The fields that the edit leaves at their defaults get
// a stamp just after the deletion of an earlier policy with that identity, if there was one. They
// thus replace the fields of the deleted policy, but lose against the fields with which another
// node creates the same policy.
//
// Suppose that a team got its limits at 3, and was deleted at 5. A creates it again at 9 with a
// budget, and B at 10 with only a list of models. B's empty limits get the stamp 6, which wins
// against the limits from 3, and loses against A's budget. Without a deletion, they get the stamp
// 1.
//
// predecessor is the record with the same identity, or nil. It is a tombstone or a trace.
func (w *Writer) create(predecessor, wanted *record, put *Put) {
	var deleted Stamp
	if predecessor != nil {
		deleted = predecessor.stamps.Deleted
	} else if put.Replaces.Deleted {
		switch r, _ := decode(&Change{Key(w.tenant, put.Policy.Name), *put.Replaces}); {
		// The tombstone of a plain policy has no record, and its identity was its name. It concerns
		// the new policy only if that has the same identity.
		case r == nil && put.Policy.CountsAs == "":
			deleted = Stamp{put.Replaces.Version, put.Replaces.Writer}
		// The tombstone has the same identity, but its record is no longer in memory.
		case r != nil && r.id == wanted.id:
			deleted = r.stamps.Deleted
		}
	}
	wanted.stamps.Deleted = deleted
	stated := put.Fields | FieldKind
	if put.Parent != nil {
		stated |= FieldParent
	}
	for _, field := range valueFields {
		if !put.Whole && stated&field == 0 {
			*wanted.stamps.of(field) = Stamp{Version: deleted.Version + 1}
		}
	}
}

// Delete returns the tombstone of a policy, under the name that the edit gives it. revokesKeys is
// for the removal of a member.
func (w *Writer) Delete(name, lastName string, revokesKeys bool) (Change, error) {
	have := w.before.byName[name]
	// trace drops all fields but the name, and the stamp Created.
	next := have.record.trace()
	next.stamps.Deleted = w.stamp
	next.revokesKeys = revokesKeys && have.policy.Parent != ""
	isOfTeam := isTeamOrRenamed(have.policy) || isTeamOrRenamed(w.before.byName[have.policy.Parent].policy)
	// The tombstone has stamps unless the policy was plain, belongs to no team, and the edit only
	// deletes it. A plain tombstone could carry neither the identity nor revokesKeys.
	next.stamped = have.record.stamped || next.revokesKeys || isOfTeam || name != lastName
	return w.change(lastName, next)
}

// Vacate returns the trace for the name that a policy gives up. It stamps only the new name, and
// not Deleted, so a merge with the policy renames it and does not delete it.
func (w *Writer) Vacate(name, newName string) (Change, error) {
	next := w.before.byName[name].record.trace()
	next.policy.Name = newName
	next.stamps.Name = w.stamp
	return w.change(name, next)
}

func isTeamOrRenamed(p *ratelimit.Policy) bool { return p != nil && (p.Team || p.CountsAs != "") }

func (w *Writer) parentID(p *ratelimit.Policy) string { return idOf(w.before.byName[p.Parent].policy) }

func idOf(p *ratelimit.Policy) string {
	if p == nil {
		return ""
	}
	return p.GroupName()
}

func (w *Writer) change(name string, r *record) (c Change, err error) {
	c.Key = Key(w.tenant, name)
	c.Register, err = r.encode(name)
	c.Register.Version = w.stamp.Version
	c.Register.Writer = w.stamp.Writer
	return c, err
}
