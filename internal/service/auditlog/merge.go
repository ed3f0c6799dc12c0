package auditlog

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"

	"github.com/openclaw/clawd/api/wire"
)

// Part is a page of the log of one node, newest first.
type Part struct {
	Entries []wire.AuditEntry `json:"entries"`
	More    bool              `json:"more,omitempty"`
	// Cut reports that the last entry is the oldest of the log, and that earlier ones were deleted.
	Cut bool `json:"cut,omitempty"`
}

// Within returns the first entries whose JSON fits into some bytes, and at least one entry.
func (p Part) Within(bytes int) Part {
	for i := range p.Entries {
		text, _ := json.Marshal(&p.Entries[i]) // an entry has a JSON form
		bytes -= len(text)
		if bytes < 0 && i > 0 {
			return Part{Entries: p.Entries[:i], More: true}
		}
	}
	return p
}

// Cursor has for each node the seq before which its log continues. A time would skip entries after
// a clock was set back.
type Cursor map[string]uint64

// ParseCursor reads wire.AuditNewest, or Next of a merged page.
func ParseCursor(text string) (c Cursor, err error) {
	if text == wire.AuditNewest {
		return Cursor{}, nil
	}
	decoded, err := base64.RawURLEncoding.DecodeString(text)
	if err == nil {
		err = json.Unmarshal(decoded, &c)
	}
	return c, err
}

// Merge takes up to limit entries from the parts that the nodes have at a cursor, newest first. The
// part of a node that did not answer is nil.
func Merge(parts map[string]*Part, at Cursor, limit int) (page wire.AuditPage) {
	next := make(Cursor)
	maps.Copy(next, at)
	var nodes []string
	for _, node := range slices.Sorted(maps.Keys(parts)) {
		if part := parts[node]; part == nil {
			page.Unreachable = append(page.Unreachable, node)
		} else if len(part.Entries) > 0 {
			nodes = append(nodes, node)
			next[node] = part.Entries[0].Seq + 1
		}
	}
	for len(nodes) > 0 && len(page.Entries) < limit {
		node := slices.MaxFunc(nodes, func(a, b string) int {
			return cmp.Compare(microseconds(&parts[a].Entries[0]), microseconds(&parts[b].Entries[0]))
		})
		part := parts[node]
		e := part.Entries[0]
		e.Node = cmp.Or(e.Node, node) // A restored entry names its first node.
		page.Entries = append(page.Entries, e)
		next[node] = e.Seq
		part.Entries = part.Entries[1:]
		if len(part.Entries) > 0 {
			continue
		}
		if part.More {
			break // the next entry of this node may be the newest of all
		}
		nodes = slices.DeleteFunc(nodes, func(other string) bool { return other == node })
	}
	if len(nodes) > 0 {
		text, _ := json.Marshal(next) // a cursor has a JSON form
		page.Next = base64.RawURLEncoding.EncodeToString(text)
	}
	return page
}
