package wire

// AuditEntry is a call that changes the configuration, the access or the
// membership, in the log of the node that received it.
type AuditEntry struct {
	Seq       uint64 `json:"seq"`           // of the node's log
	At        string `json:"at"`            // RFC 3339
	Key       string `json:"key,omitempty"` // prefix of the caller's key; empty without a key
	Role      string `json:"role,omitempty"`
	Tenant    string `json:"tenant,omitempty"`
	Remote    string `json:"remote"`           // address of the caller
	Action    string `json:"action"`           // method and template of the route
	Target    string `json:"target,omitempty"` // the object of the change
	Detail    string `json:"detail,omitempty"`
	Status    int    `json:"status"`
	Result    string `json:"result"` // done, refused or failed
	RequestID string `json:"request_id"`
	// Suppressed is the number of rejected calls, or of deletions by prefix, before this one that were
	// not logged, because of their rate.
	Suppressed int64 `json:"suppressed,omitempty"`
	// KeyName is the name of the caller's key.
	KeyName string `json:"key_name,omitempty"`
	// Changes says what the call did, with one change on each line.
	Changes string `json:"changes,omitempty"`
	// Node is the node that has logged the entry. It is set in the log of a cluster.
	Node string `json:"node,omitempty"`
	// Objects has what the call has changed; see ChangedObjects. It is nil for calls about other things,
	// and in the entries of release 0.9.0. It is a pointer so that entries stay comparable.
	Objects *[]AuditObject `json:"objects,omitempty"`
	// ObjectsOmitted is the number of objects of a call that exceeds MaxUndoBytes, or that newer entries have displaced.
	ObjectsOmitted int `json:"objects_omitted,omitempty"`
	// ChangesKeys reports that a change of teams has also issued or revoked API keys.
	ChangesKeys bool `json:"changes_keys,omitempty"`
	// DeletedKeys is the number of keys that a deletion by prefix has removed from the store.
	DeletedKeys int `json:"deleted_keys,omitempty"`
}

// HeaderRequestID names a request in the audit log, and takes precedence over X-Request-Id. Proxies such
// as Envoy replace that header, so the requests of one command would no longer belong together.
const HeaderRequestID = "Clawd-Request-Id"

// Results of an AuditEntry.
const (
	AuditDone    = "done"    // 2xx
	AuditRefused = "refused" // 4xx
	AuditFailed  = "failed"  // 5xx: the change may have happened
)

// AuditPage is the answer of GET /v1/audit, newest first.
type AuditPage struct {
	Node    string       `json:"node"`
	Entries []AuditEntry `json:"entries"`
	Next    string       `json:"next,omitempty"` // the before parameter of the next page, or its cursor
	// Unreachable has the nodes whose entries the log of a cluster lacks.
	Unreachable []string `json:"unreachable,omitempty"`
	// Lost has the names of nodes that were removed or have lost their disks, with their entries.
	Lost []string `json:"lost,omitempty"`
}

// AuditNewest is the cursor of the first page of the log of a cluster.
const AuditNewest = "newest"
