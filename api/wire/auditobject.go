package wire

import "encoding/json"

// MaxUndoBytes is the size up to which a change can be undone: the JSON of all its objects, before
// and after the change.
const MaxUndoBytes = 8 << 20

// The kinds of objects in the audit log. Later versions may add others.
const (
	ObjectPolicy     = "policy" // also a team or a member
	ObjectPool       = "pool"
	ObjectPrice      = "price"
	ObjectAssignment = "assignment"
	ObjectSuspension = "suspension"
)

// AuditObject is one object before and after a change, as the API and clawd apply state it.
type AuditObject struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Before is absent if the change has created the object, and After if it has deleted the object.
	Before json.RawMessage `json:"before,omitempty"`
	After  json.RawMessage `json:"after,omitempty"`
	// State is what a node needs to find the object's usage and credit again. Its format is internal.
	State json.RawMessage `json:"state,omitempty"`
	// Masked reports that the object contained the secret of an API key, which was removed.
	Masked bool `json:"masked,omitempty"`
}

// ChangedObjects returns the elements of Objects.
func (e *AuditEntry) ChangedObjects() []AuditObject {
	if e.Objects == nil {
		return nil
	}
	return *e.Objects
}

// AuditFilter selects entries of the audit log. An empty member selects all.
type AuditFilter struct {
	// Request is the RequestID of the entries.
	Request string `json:"request,omitempty"`
	// Search is a text that the entries contain, in capitals or not.
	Search string `json:"search,omitempty"`
	// Result is AuditDone, AuditRefused or AuditFailed.
	Result string `json:"result,omitempty"`
}

// Undone answers POST /v1/audit/{request}/undo.
type Undone struct {
	// Objects are what the undo changes. They are empty if everything is as before already.
	Objects []AuditObject `json:"objects"`
	// Changes has one line for each object.
	Changes []string `json:"changes"`
	// Effects include one of the kind EffectNotUndone for each part of the change that stays.
	Effects []Effect `json:"effects"`
}

// The kinds of effects that concern undoing, and the agents that were recently active.
const (
	EffectNotUndone   = "not_undone"   // undo cannot reverse this; the text names the remedy
	EffectMovesAgents = "moves_agents" // a policy applies to other names
	EffectOtherLimit  = "other_limit"  // active agents get another limit, which denies none of them
	EffectDenies      = "denies"       // active agents get another limit, which denies some of them
	// EffectReplacesInline says that a stored policy replaces limits which callers send with their requests.
	EffectReplacesInline = "replaces_inline"
)
