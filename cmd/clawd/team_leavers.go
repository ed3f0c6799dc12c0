package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/internal/format/shell"
)

func (c *cli) teamSuspendCommand() *cobra.Command {
	return c.changeCommand(&cobra.Command{
		Use:   "suspend MEMBER...",
		Short: "Deny the calls of people now, and remove them after seven days",
		Long: `Deny all calls of some people. After seven days, they are removed and their keys
are revoked. Until then, clawd agents resume NAME ends the suspension. An import
does not.`,
		Args: cobra.MinimumNArgs(1),
	}, func(ctx context.Context, t teamChange, names []string) error {
		r := lineupChange{teamChange: t, lineup: client.Lineup{Suspend: names}}
		return r.run(ctx)
	})
}

// warnOfLeavers follows an import with --prune that has failed. present has the active people of
// the file, or is nil if the file cannot tell.
func (c *cli) warnOfLeavers(ctx context.Context, cl *client.Client, present []string) {
	leavers, err := leaversOf(ctx, cl, present)
	if err != nil || present == nil {
		fmt.Fprintln(c.stderr, "warning: people who have left may still have access; end it with: clawd team suspend NAME...")
		return
	}
	if len(leavers) == 0 {
		return
	}
	fmt.Fprintf(c.stderr, "warning: people who are not active in the file still have access; end it with:\n  %s\n",
		shell.Command("clawd team suspend", leavers...))
}

// leaversOf returns the people who are neither present nor suspended. Another capital is a mistake
// in the file, and does not make a leaver.
func leaversOf(ctx context.Context, cl *client.Client, present []string) ([]string, error) {
	stays := make(map[string]bool)
	for _, name := range present {
		stays[strings.ToLower(glob.Composed(name))] = true
	}
	leavers := make(map[string]bool)
	for p, err := range cl.Policies.All(ctx) {
		if err != nil {
			return nil, err
		}
		if !p.Team {
			continue
		}
		team, err := cl.Teams.Get(ctx, p.Name)
		if err != nil {
			return nil, err
		}
		for _, m := range team.Members {
			hasAccess := m.Kind == wire.MemberAgent && m.RemovalAt == 0
			if hasAccess && !stays[strings.ToLower(m.Name)] {
				leavers[m.Name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(leavers)), nil
}

func suspensionText(removal wire.Time) string {
	return "suspended; removed on " + time.UnixMilli(int64(removal)).UTC().Format(time.DateOnly)
}
