package api_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
)

// Undo changes as many pools as the request ID says, each with a name of 1 KiB.
func (d *double) Undo(ctx context.Context, c api.ChangeCall, request string) (out api.Reversal, err error) {
	leave, err := d.enter(true)
	defer leave()
	pools := 1
	_, _ = fmt.Sscan(request, &pools)
	for range pools {
		pool := wire.Pool{Name: strings.Repeat("p", 1<<10)}
		out.Changes = append(out.Changes, api.ObjectChange{Kind: wire.ObjectPool, Name: "p", After: pool})
	}
	if !c.DryRun {
		api.NoteChanges(ctx, out.Changes...)
	}
	return out, err
}

func TestTheAuditLogKeepsObjectsUpToItsSize(t *testing.T) {
	var entries []wire.AuditEntry
	b := newBench(t, api.Options{Audit: func(e wire.AuditEntry) { entries = append(entries, e) }})
	logged := func(line string) (objects, omitted int) {
		entries = nil
		if res, body := b.do(line, ""); res.StatusCode != 200 {
			t.Fatalf("%s: %s", line, body)
		}
		for i := range entries {
			objects += len(entries[i].ChangedObjects())
			omitted = entries[i].ObjectsOmitted
		}
		return objects, omitted
	}
	logged("POST /v1/audit/1/undo?dry_run=true")
	if len(entries) != 0 {
		t.Errorf("a dry run has left %d entries", len(entries))
	}
	if objects, omitted := logged("POST /v1/audit/1000/undo"); objects != 1000 || omitted != 0 || len(entries) < 2 {
		t.Errorf("%d entries have %d objects, and omit %d", len(entries), objects, omitted)
	}
	if objects, omitted := logged("POST /v1/audit/9000/undo"); objects != 0 || omitted != 9000 {
		t.Errorf("the entries of a large change have %d objects, and omit %d", objects, omitted)
	}
}
