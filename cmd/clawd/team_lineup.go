package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
)

// lineupChange is one run of a command that changes several members as a whole.
type lineupChange struct {
	teamChange
	lineup client.Lineup
	files  keyFiles
	lines  map[string]int // of the lineup's entries in a file; nil if they are arguments
}

// lineupResult is the output of a lineupChange.
type lineupResult struct {
	DryRun  bool            `json:"dry_run,omitempty"`
	Edits   []wire.Edit     `json:"edits"`
	Effects []client.Effect `json:"effects"`
	Keys    []filedKey      `json:"keys,omitempty"`
}

func resultOf(done *client.Changed) lineupResult {
	return lineupResult{Edits: append([]wire.Edit{}, done.Edits...), Effects: done.Effects}
}

// membersNamed returns the entries that put some members into a team, or with "" leave them where they are.
func membersNamed(names []string, team string) (members []client.LineupMember) {
	for _, name := range names {
		members = append(members, client.LineupMember{Name: name, Team: team})
	}
	return members
}

// run shows the change, makes it, and saves the new keys.
func (r *lineupChange) run(ctx context.Context) error {
	planned, err := r.send(ctx, true)
	if err != nil {
		return err
	}
	keyed := r.keyed(planned.Edits)
	if len(keyed) > 0 && r.files.dir == "" && !r.flags.dryRun {
		return usagef("each new person gets a key: add --key-dir DIRECTORY, or --no-key")
	}
	if err := r.files.check(keyed...); err != nil {
		return err
	}
	result := resultOf(&planned)
	result.DryRun = r.flags.dryRun
	if len(planned.Edits)+len(keyed) == 0 {
		r.showEffects(planned.Effects, nil)
		return r.showResult(result, "nothing to change")
	}
	if err := r.confirm(&planned); err != nil {
		return err
	}
	if r.flags.dryRun {
		return r.showResult(result, "dry run: nothing was changed")
	}
	return r.apply(ctx, keyed)
}

// confirm prints a change. A file can say what its author did not mean, so each change from a file needs consent.
func (r *lineupChange) confirm(planned *client.Changed) error {
	if r.lines != nil {
		r.printf("%s", totalsOf(planned.Edits))
	}
	for _, e := range planned.Edits {
		r.printf("%s", printable(e.String()))
	}
	if r.lines == nil || !r.asks(r.flags) {
		return r.confirmEffects(planned.Effects, r.flags, nil)
	}
	r.showEffects(planned.Effects, nil)
	r.printf("%s", totalsOf(planned.Edits)) // the first line may have left the screen
	return r.askConsent()
}

// totalsOf counts edits by their kind.
func totalsOf(edits []wire.Edit) string {
	counts := make(map[string]int)
	for _, e := range edits {
		counts[e.Kind]++
	}
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%d %s", counts[kind], printable(kind)))
	}
	return "in total: " + strings.Join(parts, ", ")
}

func (r *lineupChange) apply(ctx context.Context, keyed []string) error {
	if len(keyed) == 0 {
		r.lineup.Keys = "" // also if somebody has removed a member since the dry run
	} else if err := r.files.prepare(); err != nil {
		return err
	}
	done, err := r.send(ctx, false)
	if err != nil {
		refusal, answered := errors.AsType[*client.Error](err)
		if len(keyed) == 0 || answered && refusal.Status < http.StatusInternalServerError {
			return err
		}
		return withHint(err, "if the node has made the change, get its keys with: %s", r.files.replacement(keyed))
	}
	result := resultOf(&done)
	if result.Keys, err = r.files.save(r.client, &done); err != nil {
		return err
	}
	return r.show(result, func(io.Writer) error {
		if len(result.Edits) > 0 {
			r.printf("made %s", counted(len(result.Edits), "change"))
		}
		if len(result.Keys) > 0 {
			r.printf("wrote %s to %s", counted(len(result.Keys), "key file"), printable(r.files.dir))
		}
		return nil
	})
}

// keyed returns the members that get a key.
func (r *lineupChange) keyed(edits []wire.Edit) (names []string) {
	switch r.lineup.Keys {
	case wire.KeysForAdded:
		for _, e := range edits {
			if e.Kind == wire.EditAdded {
				names = append(names, e.Name)
			}
		}
	case wire.KeysForAll, wire.KeysReplace:
		for _, m := range r.lineup.Members {
			names = append(names, m.Name)
		}
	}
	return names
}

// send sends the lineup. An error about an entry names its line instead of its position in the request.
func (r *lineupChange) send(ctx context.Context, dryRun bool) (client.Changed, error) {
	done, err := r.client.Teams.ApplyLineup(ctx, r.lineup, client.TeamOptions{DryRun: dryRun})
	refusal, answered := errors.AsType[*client.Error](err)
	if !answered || !strings.Contains(refusal.Problem.Field, "[") {
		return done, err
	}
	problem := &refusal.Problem
	entry, _, _ := strings.Cut(problem.Field, ".")
	problem.Detail = strings.TrimLeft(strings.TrimPrefix(problem.Detail, entry), ". ")
	if line := r.lines[entry]; line > 0 {
		problem.Detail = fmt.Sprintf("line %d: %s", line, problem.Detail)
	}
	return done, withHint(refusal, "nothing was changed")
}
