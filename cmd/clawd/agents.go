package main

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
)

func (c *cli) agentsCommand() *cobra.Command {
	return c.group(&cobra.Command{
		Use:   "agents",
		Short: "List agents, give one a plan or a higher limit, or block it",
	}, append(slices.Concat(c.assignCommands(), c.stopCommands()), c.agentsListCommand(), c.agentsTopCommand(), c.agentsDeleteCommand())...)
}

func (c *cli) agentsListCommand() *cobra.Command {
	return listCommand(c, "List agents by name",
		func(cl *client.Client) func(context.Context, client.ListOptions) (client.AgentList, error) {
			return cl.Agents.List
		},
		func(l client.AgentList) (*table, string) { return agentTable(l.Agents, false), l.Next })
}

func (c *cli) agentsTopCommand() *cobra.Command {
	var n int
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "top",
		Short: "List the agents that consumed the most tokens on this node",
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			agents, err := cl.Agents.Top(ctx, n)
			if err != nil {
				return err
			}
			return c.show(client.AgentList{Agents: agents}, func(io.Writer) error {
				return c.showTable(agentTable(agents, true))
			})
		}),
	})
	cmd.Flags().IntVarP(&n, "count", "n", 20, "number of agents")
	return cmd
}

// used is the net consumption of an agent, without refunds.
func used(consumed, refunded uint64) uint64 { return consumed - min(consumed, refunded) }

func agentTable(agents []client.AgentSummary, admitted bool) *table {
	t := newTable("agent", "policy", "level", "limit", "consumed", "refunded")
	if admitted {
		t.header = append(t.header, "admitted")
	}
	for _, a := range agents {
		left, limit := a.Texts(a.Level, a.Limit)
		level := num(left)
		if a.Level < 0 || a.Level == 0 && !strings.ContainsAny(a.ExactLevel, "123456789") {
			level.colour = red
		}
		row := []cell{text(a.Agent), text(a.Policy), level, num(limit), num(utoa(used(a.Consumed, a.Refunded))), num(utoa(a.Refunded))}
		if admitted {
			row = append(row, num(utoa(a.Admitted)))
		}
		t.add(row...)
	}
	return t
}

func (c *cli) agentsDeleteCommand() *cobra.Command {
	return c.changeCommand(&cobra.Command{
		Use:   "delete AGENT",
		Short: "Delete an agent and its totals on all nodes",
		Long: `The agent also loses its prepaid credit and its top-ups. The command names them,
and asks first on a terminal.`,
		Args: cobra.ExactArgs(1),
	}, func(ctx context.Context, t teamChange, args []string) error {
		forgets := client.Change{Reset: &client.Reset{Owner: args[0], Scope: ratelimit.ScopeAgent, Deletes: true}} // the budgets of its teams stay
		return c.announced(ctx, t.client, forgets, t.flags, func() error {
			if err := t.client.Agents.Delete(ctx, args[0]); err != nil {
				return err
			}
			name := access.Mask(args[0])
			return c.showResult(map[string]any{"agent": name, "deleted": true}, "deleted  %s", printable(name))
		})
	})
}
