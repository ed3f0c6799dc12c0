package api

import (
	"context"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// Undoer reverses changes that the audit log has.
type Undoer interface {
	// Undo reverses all entries with a request ID, whichever node has logged them. Errors:
	// ErrNotFound, ErrConflict (an object has changed since, or nothing can be reversed),
	// ErrForbidden, ErrUnavailable.
	Undo(ctx context.Context, c ChangeCall, request string) (Reversal, error)
}

// Reversal is what an undo does.
type Reversal struct {
	Changes []ObjectChange
	Effects []wire.Effect
}

// undoing serves the route that reverses a change.
type undoing struct{ Undoer }

func (u undoing) routes() []route {
	return []route{{http.MethodPost, "/v1/audit/{request}/undo", needs(access.Manage), synced, u.undo}}
}

// undo answers POST /v1/audit/{request}/undo.
func (u undoing) undo(w http.ResponseWriter, r *http.Request) error {
	request, err := pathName(r, "request", MaxNameBytes)
	if err != nil {
		return err
	}
	call, err := changeCall(w, r)
	if err != nil {
		return err
	}
	if err := noBody(w, r); err != nil {
		return err
	}
	call.Patience = effectsTimeout // During an incident, nobody should wait for a month of bills.
	done, err := u.Undo(r.Context(), call, request)
	if err != nil {
		return err
	}
	if !call.DryRun {
		NoteChanges(r.Context()) // The entry has a list of objects even if the undo has found nothing to do.
		auditEffects(w, done.Effects)
	}
	var shown journal
	shown.add(done.Changes)
	for i := range shown.objects {
		shown.objects[i].State = nil
	}
	writeJSON(w, http.StatusOK, wire.Undone{Objects: orEmpty(shown.objects), Changes: orEmpty(shown.lines), Effects: orEmpty(done.Effects)})
	return nil
}
