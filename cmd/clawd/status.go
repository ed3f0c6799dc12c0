package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
)

// status is the JSON output of the command status.
type status struct {
	Addr    string             `json:"addr"`
	Cluster client.ClusterInfo `json:"cluster"`
	Health  client.HealthInfo  `json:"health"`
	// BrokenReferences are those of the caller's tenant.
	BrokenReferences []client.BrokenReference `json:"broken_references,omitempty"`
	WithoutBudget    []string                 `json:"without_budget,omitempty"`
	Refusals         *client.Refusals         `json:"refusals,omitempty"`
	// PoolsWithoutLimit get requests of middlewares, and limit none of them.
	PoolsWithoutLimit []client.Pool `json:"pools_without_limit,omitempty"`
}

// teamWarnings returns a list without teams, for its warnings. A caller that may not list teams gets
// none, but still sees the number of broken references.
func teamWarnings(ctx context.Context, cl *client.Client) client.TeamList {
	teams, _ := cl.Teams.List(ctx, client.ListOptions{Limit: 1, Prefix: "*"}) // a team would cost a month's statement
	return teams
}

func (c *cli) statusCommand() *cobra.Command {
	return c.nodeCommand(&cobra.Command{
		Use:   "status",
		Short: "Show the health of a node and its cluster",
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			info, err := cl.Cluster.Get(ctx)
			if err != nil {
				return err
			}
			health, err := cl.Health.Check(ctx)
			if err != nil {
				return err
			}
			if warning := terms.OldPrices(ctx, cl, time.Now()); warning != "" {
				fmt.Fprintln(c.stderr, "note: "+warning)
			}
			teams := teamWarnings(ctx, cl)
			s := status{cl.BaseURL(), info, health, teams.BrokenReferences, teams.WithoutBudget, c.recentRefusals(ctx, cl), c.poolsWithoutLimit(ctx, cl)}
			return c.show(s, func(w io.Writer) error { return c.writeStatus(w, s) })
		}),
	})
}

var healthColours = map[string]colour{
	client.HealthOK: green, client.HealthDegraded: yellow, client.HealthFailed: red,
}

func (c *cli) writeStatus(w io.Writer, s status) error {
	fmt.Fprintf(w, "%s at %s, cluster %s: %s\n", printable(s.Cluster.Self), s.Addr, printable(s.Cluster.Name),
		c.coloured(s.Health.Status, healthColours[s.Health.Status]))
	for _, check := range s.Health.Checks {
		if check.Status != client.HealthOK {
			fmt.Fprintf(w, "%s  %s: %s\n", c.coloured(check.Status, healthColours[check.Status]), check.Name, printable(check.Detail))
		} else if check.Detail != "" && check.Name != "phase" {
			fmt.Fprintf(w, "%s  %s: %s\n", c.coloured("warning", yellow), check.Name, printable(check.Detail))
		}
	}
	if s.Refusals != nil {
		c.writeRefusals(w, s.Refusals)
	}
	for _, b := range s.BrokenReferences {
		fmt.Fprintf(w, "%s  %s; to repair it: %s\n", c.coloured("denied", red), printable(b.Cause), printable(b.Repair))
	}
	if n := len(s.WithoutBudget); n > 0 {
		fmt.Fprintf(w, "%s  no budget limits %s; set one with clawd team set\n", c.coloured("warning", yellow), firstNames(s.WithoutBudget[:min(n, 20)], n))
	}
	for i := range s.PoolsWithoutLimit {
		fmt.Fprintf(w, "%s  %s\n", c.coloured("warning", yellow), limitsNothingText(&s.PoolsWithoutLimit[i]))
	}
	if n := s.Cluster.UnpricedUsage; n > 0 {
		fmt.Fprintf(w, "%s  usage events without a price since this node started: %d; clawd usage names the models\n",
			c.coloured("note", yellow), n)
	}
	fmt.Fprintln(w)
	if err := c.showTable(memberTable(s.Cluster)); err != nil || len(s.Cluster.Edges) == 0 {
		return err
	}
	fmt.Fprintln(w)
	return c.showTable(edgeTable(s.Cluster))
}

// recentRefusals returns nil for a caller that may not read them.
func (c *cli) recentRefusals(ctx context.Context, cl *client.Client) *client.Refusals {
	refusals, err := cl.Enforcement.Refusals(ctx)
	if err == nil {
		return &refusals
	}
	if !errors.Is(err, client.ErrForbidden) {
		fmt.Fprintf(c.stderr, "note: the refused calls are unknown: %v\n", err)
	}
	return nil
}

// poolsWithoutLimit asks about each pool that could be without a limit, because only its deciding node
// sees all its requests. A caller that may not list pools gets none.
func (c *cli) poolsWithoutLimit(ctx context.Context, cl *client.Client) (pools []client.Pool) {
	for p, err := range cl.Pools.All(ctx) {
		var state client.PoolState
		hasBound := p.MaxCalls > 0 || p.CapacityPerSecond > 0 || p.LearnSlots
		if err == nil && p.Upstream != "" && !hasBound {
			state, err = cl.Pools.Get(ctx, p.Name, 0)
		}
		switch {
		case errors.Is(err, client.ErrForbidden):
			return pools
		case err != nil && !errors.Is(err, client.ErrNotFound):
			fmt.Fprintf(c.stderr, "note: whether all pools limit their requests is unknown: %v\n", err)
			return pools
		case state.Queue != nil && state.Queue.LimitsNothing:
			pools = append(pools, p)
		}
	}
	return pools
}

// maxStatusLimits is the number of denying limits that the status names.
const maxStatusLimits = 5

func (c *cli) writeRefusals(w io.Writer, r *client.Refusals) {
	if len(r.Calls) > 0 {
		causes := slices.SortedFunc(maps.Keys(r.Calls), func(a, b string) int {
			return cmp.Or(cmp.Compare(r.Calls[b], r.Calls[a]), cmp.Compare(a, b))
		})
		for i, cause := range causes {
			causes[i] = fmt.Sprintf("%s %d", printable(cause), r.Calls[cause])
		}
		fmt.Fprintf(w, "%s  calls in the last five minutes, by cause: %s\n", c.coloured("refused", yellow), strings.Join(causes, ", "))
	}
	for _, k := range r.EndedKeys {
		fmt.Fprintf(w, "%s  %s %s (%s), since %s: %s\n", c.coloured("refused", red), strings.ReplaceAll(printable(k.Cause), "_", " "),
			printable(k.ID), printable(cmp.Or(k.Name, "no name")), timeText(int64(k.Since)), counted(int(min(k.Calls, math.MaxInt32)), "call"))
	}
	for _, l := range r.Limits[:min(len(r.Limits), maxStatusLimits)] {
		agents := printable(l.Example)
		if l.Agents > 1 {
			agents = fmt.Sprintf("%d agents, such as %s", l.Agents, agents)
		}
		fmt.Fprintf(w, "%s  %s, since %s: %s\n", c.coloured("refused", yellow), denierText(l.Limit, l.Cause), timeText(int64(l.Since)), agents)
	}
	if len(r.Unanswered) > 0 {
		fmt.Fprintf(w, "%s  the calls that these nodes have refused are unknown: %s\n", c.coloured("note", yellow),
			printable(strings.Join(r.Unanswered, ", ")))
	}
}

// denierText names a limit with the cause for which it denies.
func denierText(limit, cause string) string {
	if limit == "" {
		return printable(cause)
	}
	return fmt.Sprintf("%s (%s)", printable(limit), printable(cause))
}
