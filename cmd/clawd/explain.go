package main

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
)

func (c *cli) explainCommand() *cobra.Command {
	var q tokenArgs
	var ask client.Question
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "explain AGENT [TOKENS]",
		Short: "Show what an agent has left, and why it was denied",
		Long: `Explain in sentences what determines the decisions of a node for an agent: the
level of the bucket, the policy and why it applies, the last denial and when the
same request would pass, and the consumption that each node has reported. It
also lists the denials of the last seven days, on all nodes. With TOKENS, check
whether a request for them would pass now; exit code 3 = no.`,
		Example: `  clawd explain agent-42
  clawd explain agent-42 250`,
		Args: cobra.RangeArgs(1, 2),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			agent, tokens, err := q.parse(args, 0)
			if err != nil {
				return err
			}
			ask.Tokens = tokens
			x, err := cl.Agents.ExplainWith(ctx, agent, ask)
			if err != nil {
				return err
			}
			if err := c.show(x, func(io.Writer) error { return c.showExplanation(x) }); err != nil {
				return err
			}
			if x.State.WouldAllow != nil && !*x.State.WouldAllow {
				return silentError{exitDenied}
			}
			return nil
		}),
	})
	q.flags(cmd)
	cmd.Flags().StringVar(&ask.Money, "money", "", "also check an amount of money, such as 0.10")
	cmd.Flags().StringVar(&ask.Model, "model", "", "model of the call, for limits for certain models")
	cmd.Flags().StringVar(&ask.Session, "session", "", "session of the agent, for limits per session")
	return cmd
}

// showExplanation prints the sentences and the underlying tables.
func (c *cli) showExplanation(x client.Explanation) error {
	a := &x.State
	c.printf("%s, explained by %s\n", printable(a.Agent), printable(x.Node))
	if len(a.Limits) == 0 {
		c.printf("%s", meter(a.Level, a.Limit, 40, useColour(c.stdout)))
	}
	for _, line := range x.Why {
		for i, part := range wrap(printable(line), terminalWidth(c.stdout)-2) {
			c.printf("%s%s", []string{"- ", "  "}[min(i, 1)], part)
		}
	}
	if len(x.Episodes) > 0 {
		c.printf("\nDenials and expired reservations of up to seven days, on all nodes")
		if err := c.showTable(episodeTable(x.Episodes)); err != nil {
			return err
		}
	}
	if len(x.Policies) > 1 {
		c.printf("\nPolicies that match the name")
		if err := c.showTable(matchTable(x.Policies, a.Assigned)); err != nil {
			return err
		}
	}
	if len(a.Origins) == 0 {
		return nil
	}
	c.printf("\nRows, by node and run")
	return c.showTable(originTable(a.Origins))
}

func episodeTable(list []client.Episode) *table {
	t := newTable("first", "last", "limit", "cause", "calls")
	for _, e := range list {
		t.add(text(timeText(int64(e.First))), text(timeText(int64(e.Last))), text(cmp.Or(e.Limit, "-")), text(e.Cause), num(utoa(e.Count)))
	}
	return t
}

func matchTable(list []client.PolicyMatch, isAssigned bool) *table {
	t := newTable("policy", "match", "in force")
	for _, m := range list {
		yes := tinted("no", faint)
		if m.InForce {
			yes = tinted("yes", green)
		}
		match := cmp.Or(m.Match, "just this name")
		if m.InForce && isAssigned {
			match = "assigned"
		}
		t.add(text(m.Name), text(match), yes)
	}
	return t
}

func originTable(list []client.Origin) *table {
	t := newTable("node", "run", "consumed", "refunded", "age")
	for _, o := range list {
		t.add(text(o.Node), text(o.Run), num(utoa(o.Consumed)), num(utoa(o.Refunded)), num(durationText(o.AgeMS)))
	}
	return t
}

// meter draws the level of a bucket as a bar.
func meter(level, limit int64, width int, colours bool) string {
	share := 0.0
	if limit > 0 {
		share = min(max(float64(level)/float64(limit), 0), 1)
	}
	full := int(share*float64(width) + 0.5)
	col := green
	switch {
	case share < 0.1:
		col = red
	case share < 0.3:
		col = yellow
	}
	bar := paint(repeat('#', full), col, colours) + repeat('.', width-full)
	return fmt.Sprintf("[%s] %d of %d", bar, level, limit)
}
