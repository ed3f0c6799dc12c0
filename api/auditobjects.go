package api

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"sync"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/jsondiff"
)

// Only the backend knows what a write has replaced, because it reads the object under the same lock.
// Only the API knows who has called. So the context of an audited request carries a journal: the
// backend notes each object there, and the API logs the journal when the request ends.

// ObjectChange is what a write does to one object.
type ObjectChange struct {
	Kind, Name string
	// Before, After and State become the members of a wire.AuditObject. Each may be nil.
	Before, After, State any
	// Text is the line for people. The default lists the fields that differ.
	Text string
}

// Object returns the change as the audit log stores it, without secrets.
func (c *ObjectChange) Object() wire.AuditObject {
	o := wire.AuditObject{Kind: c.Kind, Name: access.Mask(c.Name)}
	encode := func(v any) json.RawMessage {
		text, _ := jsondiff.Encode(v) // the store keeps these objects as JSON, too
		if !access.ContainsSecret(string(text)) {
			return text
		}
		o.Masked = true
		return json.RawMessage(access.Mask(string(text)))
	}
	o.Before = encode(c.Before)
	o.After = encode(c.After)
	o.State = encode(c.State)
	return o
}

// line returns Text, or generates it from the two objects.
func (c *ObjectChange) line(o *wire.AuditObject) string {
	if c.Text != "" {
		return plainText(c.Text)
	}
	edit := wire.Edit{Kind: wire.EditChanged, Name: c.Kind + " " + c.Name}
	if o.Before == nil {
		edit.Kind = wire.EditCreated
	} else if o.After == nil {
		edit.Kind = wire.EditRemoved
	}
	fields, _ := jsondiff.Compare(o.Before, o.After) // both are JSON already
	var parts []string
	for _, f := range fields {
		switch {
		case f.Field == "name", f.Field == "model":
		case edit.Kind != wire.EditChanged:
			parts = append(parts, f.Value())
		case f.Field != "effective_from": // It differs between any two versions of a price.
			parts = append(parts, f.Change())
		}
	}
	edit.Detail = strings.Join(parts, "; ")
	return plainText(edit.String())
}

// journal has the objects that one request has changed.
type journal struct {
	mu      sync.Mutex
	isKept  bool // The backend records this kind of request, even if it has changed nothing.
	objects []wire.AuditObject
	lines   []string // one for each object
}

type journalKey struct{}

// NoteChanges adds objects to the audit entry of the request that ctx belongs to. A backend calls it
// as soon as a write has taken effect on this node, even if the write does not reach the disk.
func NoteChanges(ctx context.Context, changes ...ObjectChange) {
	if j, found := ctx.Value(journalKey{}).(*journal); found {
		j.add(changes)
	}
}

func (j *journal) add(changes []ObjectChange) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.isKept = true
	for i := range changes {
		o := changes[i].Object()
		j.objects = append(j.objects, o)
		j.lines = append(j.lines, changes[i].line(&o))
	}
}

// These bound one entry, so that a page of the log fits into a message. Further entries have the rest.
const (
	maxAuditChanges = 16 << 10
	maxAuditObjects = 128 << 10
)

// entries returns copies of an entry that together have the journal, and then some further lines.
func (j *journal) entries(e wire.AuditEntry, further []string) (list []wire.AuditEntry) {
	j.mu.Lock()
	defer j.mu.Unlock()
	objects := j.objects
	if ExceedsUndoSize(objects) {
		e.ObjectsOmitted = len(objects)
		objects = nil
	}
	var text strings.Builder
	part, partBytes := []wire.AuditObject{}, 0
	lines := append(j.lines, further...)
	finish := func() {
		e.Changes = strings.TrimSpace(text.String())
		if j.isKept {
			e.Objects = new(part)
		}
		list = append(list, e)
		text.Reset()
		part, partBytes = []wire.AuditObject{}, 0
	}
	for i, line := range lines {
		if text.Len() > maxAuditChanges || partBytes > maxAuditObjects {
			finish()
		}
		text.WriteString(line + "\n")
		if i < len(objects) {
			part = append(part, objects[i])
			partBytes += len(objects[i].Before) + len(objects[i].After) + len(objects[i].State)
		}
	}
	finish()
	return list
}

// ExceedsUndoSize reports whether the objects of one request are too large for the audit log.
func ExceedsUndoSize(objects []wire.AuditObject) bool {
	size := 0
	for i := range objects {
		size += len(objects[i].Before) + len(objects[i].After)
	}
	return size > wire.MaxUndoBytes
}

// auditEntries returns the entries of a finished request.
func (rec *recorder) auditEntries(e wire.AuditEntry) []wire.AuditEntry {
	return cmp.Or(rec.journal, new(journal)).entries(e, rec.changes)
}
