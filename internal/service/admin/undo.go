package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/format/jsondiff"
	"github.com/openclaw/clawd/internal/format/shell"
)

// An undo writes an old value, so it could silently destroy a newer one. Suppose that Ada raises a
// limit from 5 to 8, and Bob then raises it to 20. Undoing Ada's change must not set it to 5.
//
// The invariant: an undo replaces an object only if the object still has the value that the change
// gave it. If any object has a third value, the undo writes nothing. Values count, and not versions,
// so undoing Bob's change makes Ada's change undoable again. An object that has its old value already
// is skipped, so an undo can be repeated, also after it has failed halfway.
//
// Like every write, the check uses what this node knows. A change that another node makes in the same
// instant merges with the undo in the usual way.

// undo is the plan that reverses one change.
type undo struct {
	*Admin
	call    api.ChangeCall
	request string
	endedAt int64 // when the change ended, in unix ms
	// objects are those of the change, by their kinds.
	objects map[string][]wire.AuditObject

	out api.Reversal
	// lastWrites follow all writes.
	writes, lastWrites []func(context.Context) error
	// putsPolicies reports that the writes restore policies, which restored assignments may need.
	putsPolicies bool
	// hasSkipped reports that some object has its earlier value already.
	hasSkipped bool
}

// Undo implements api.Undoer.
func (s *Admin) Undo(ctx context.Context, c api.ChangeCall, request string) (api.Reversal, error) {
	logged, err := s.node.FindChange(ctx, c.By, request)
	if err != nil {
		return api.Reversal{}, err
	}
	u := &undo{Admin: s, call: c, request: request}
	if u.objects, err = u.read(&logged); err != nil {
		return api.Reversal{}, err
	}
	// The writes follow in this order. A policy may name a pool, and a limit of money needs its prices.
	steps := []struct {
		kind string
		plan func(context.Context, []wire.AuditObject) error
	}{
		{wire.ObjectPrice, u.planPrices},
		{wire.ObjectPool, u.planPools},
		{wire.ObjectPolicy, u.planPolicies},
		{wire.ObjectAssignment, u.planAssignments},
		{wire.ObjectSuspension, u.planResumptions},
	}
	unplanned := maps.Clone(u.objects)
	for _, step := range steps {
		if list := u.objects[step.kind]; len(list) > 0 {
			if err := step.plan(ctx, list); err != nil {
				return api.Reversal{}, err
			}
		}
		delete(unplanned, step.kind)
	}
	for kind := range unplanned {
		return api.Reversal{}, fmt.Errorf("%w: a later release has logged an object of the kind %q: call a node with that release", api.ErrConflict, kind)
	}
	u.writes = append(u.writes, u.lastWrites...)
	if len(u.writes) == 0 && !u.hasSkipped {
		return api.Reversal{}, u.nothingToUndo()
	}
	if c.DryRun {
		return u.out, nil
	}
	return u.out, u.write(ctx)
}

func (u *undo) write(ctx context.Context) error {
	for i, write := range u.writes {
		err := write(ctx)
		if err != nil && i > 0 {
			return fmt.Errorf("%w; a part of the change is undone: run %s for the rest", err, shell.Command("clawd undo", u.request))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// dryRun returns the call with which a plan checks one of its writes.
func (u *undo) dryRun() api.ChangeCall {
	call := u.call
	call.DryRun = true
	return call
}

// mustRevert applies the invariant to an object whose present value is current, which may be a nil
// pointer. It returns false if the object has its earlier value already.
func (u *undo) mustRevert(o *wire.AuditObject, current any) (bool, error) {
	switch {
	case isSame(current, o.Before):
		u.hasSkipped = true
		return false, nil
	case isSame(current, o.After):
		return true, nil
	}
	return false, changedSince(o)
}

// isSame compares two values by their JSON.
func isSame(a, b any) bool {
	fields, err := jsondiff.Compare(normalized(a), normalized(b))
	return err == nil && len(fields) == 0
}

// normalized removes the differences between two JSON texts of one value, such as their escapes.
func normalized(v any) any {
	text, isText := v.(json.RawMessage)
	if !isText || text == nil {
		return v
	}
	var value any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&value) != nil {
		return v
	}
	return value
}

func changedSince(o *wire.AuditObject) error {
	return fmt.Errorf("%w: the %s %q has changed since, so nothing was undone: undo the later change first, which %s shows",
		api.ErrConflict, o.Kind, o.Name, "clawd audit --search "+shell.Quote(o.Name))
}

// decode returns nil for an absent member of a logged object.
func decode[T any](text json.RawMessage) (value *T, err error) {
	if text == nil {
		return nil, nil
	}
	if err := json.Unmarshal(text, &value); err != nil {
		return nil, fmt.Errorf("%w: the audit log has an object that this node cannot read (%v): set it by hand", api.ErrConflict, err.Error())
	}
	return value, nil
}
