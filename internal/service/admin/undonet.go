package admin

import (
	"cmp"
	"encoding/json"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/rating"
)

// netChange joins the objects of several entries, so that each object occurs once: with its value
// before the first entry, and its value after the last one.
type netChange struct {
	objects   map[string][]wire.AuditObject // by kind
	positions map[objectID]int              // in objects
	// firstNames has the names that renamed policies had at the beginning, by their present names.
	firstNames map[string]string
}

func newNetChange() *netChange {
	return &netChange{objects: make(map[string][]wire.AuditObject), positions: make(map[objectID]int), firstNames: make(map[string]string)}
}

// add takes the objects in the order of their changes.
func (n *netChange) add(o wire.AuditObject) {
	before, after := identities(&o)
	at, isRepeated := n.positions[before]
	if isRepeated {
		delete(n.positions, before)
		n.objects[o.Kind][at] = joined(n.objects[o.Kind][at], o)
	} else {
		o.Before = withRenamedParent(o.Before, n.firstNames)
		at = len(n.objects[o.Kind])
		n.objects[o.Kind] = append(n.objects[o.Kind], o)
	}
	n.positions[after] = at
	if o.Kind == wire.ObjectPolicy && before.name != after.name {
		n.rename(before.name, after.name)
	}
}

// rename follows the new name of a team in its members, for which a rename logs no objects.
func (n *netChange) rename(from, to string) {
	n.firstNames[to] = cmp.Or(n.firstNames[from], from)
	delete(n.firstNames, from)
	policies := n.objects[wire.ObjectPolicy]
	for i := range policies {
		policies[i].After = withRenamedParent(policies[i].After, map[string]string{from: to})
	}
}

// withRenamedParent returns an object whose parent has the name that names gives it, if any.
func withRenamedParent(object json.RawMessage, names map[string]string) json.RawMessage {
	var members map[string]json.RawMessage
	var parent string
	if len(names) == 0 || json.Unmarshal(object, &members) != nil {
		return object
	}
	if json.Unmarshal(members["parent"], &parent) != nil || names[parent] == "" {
		return object
	}
	members["parent"], _ = json.Marshal(names[parent]) // a string has a JSON form
	renamed, _ := json.Marshal(members)                // the members were JSON before
	return renamed
}

// objectID identifies an object. Each version of a price is an object of its own.
type objectID struct {
	kind, name string
	version    rating.UnixMS
}

// identities returns what identifies an object before and after its change. They differ after a rename.
func identities(o *wire.AuditObject) (before, after objectID) {
	var was, is struct {
		Name    string        `json:"name"`
		Version rating.UnixMS `json:"effective_from"`
	}
	_ = json.Unmarshal(o.Before, &was) // An absent value has neither member, and the plans report a damaged one.
	_ = json.Unmarshal(o.After, &is)
	version := cmp.Or(is.Version, was.Version)
	return objectID{o.Kind, cmp.Or(was.Name, o.Name), version}, objectID{o.Kind, o.Name, version}
}

// joined returns the single change that equals two changes of one object.
func joined(first, second wire.AuditObject) wire.AuditObject {
	both := wire.AuditObject{Kind: second.Kind, Name: second.Name, Before: first.Before, After: second.After, State: first.State}
	switch both.Kind {
	case wire.ObjectAssignment:
		both.State = joinedStates(first.State, second.State, func(to, later *replica.Restoration) { to.Later = later.Later })
	case wire.ObjectPolicy:
		both.State = joinedStates(first.State, second.State, func(to, later *policyState) { to.Rewrites = to.Rewrites.Then(later.Rewrites) })
	}
	return both
}

// joinedStates adds the second of two states to the first. It returns a damaged state as it is, so that
// the plan reports it.
func joinedStates[T any](first, second json.RawMessage, add func(to, later *T)) json.RawMessage {
	var states [2]T
	for i, text := range []json.RawMessage{first, second} {
		if text != nil && json.Unmarshal(text, &states[i]) != nil {
			return text
		}
	}
	add(&states[0], &states[1])
	text, _ := json.Marshal(&states[0]) // it was JSON before
	return text
}
