package main

import (
	"cmp"
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
)

// stopCommands are the commands of `clawd agents` that stop agents and resume them.
func (c *cli) stopCommands() []*cobra.Command {
	return []*cobra.Command{c.agentsStopCommand(), c.agentsResumeCommand(), c.agentsStoppedCommand()}
}

func (c *cli) agentsStopCommand() *cobra.Command {
	var reason string
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "stop AGENT",
		Short: "Stop an agent on all nodes at once, until it is resumed",
		Long: `Stop denies every call of an agent on all nodes, whatever its limits allow. The
denials contain the reason. Open calls can still be settled. AGENT can be a
team, or a pattern such as 'research-*'.`,
		Example: `  clawd agents stop research-7 --reason "loops since 14:00"
  clawd agents stop 'research-*'`,
		Args: cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			s, err := cl.Agents.Stop(ctx, args[0], reason)
			if err != nil {
				return err
			}
			c.showEffect(s.Effect)
			return c.show(s, func(io.Writer) error {
				c.printf("%s  %s  %s", c.coloured("stopped", red), printable(s.Agent), printable(s.Reason))
				return nil
			})
		}),
	})
	cmd.Flags().StringVar(&reason, "reason", "", "reason that the agent receives in its denials")
	return cmd
}

func (c *cli) agentsResumeCommand() *cobra.Command {
	return c.actionCommand(action{
		use: "resume AGENT", short: "Let a stopped agent, or the agents of a stopped pattern, continue", member: "agent", done: "resumed",
		do: func(cl *client.Client) func(context.Context, string) error {
			return func(ctx context.Context, agent string) error {
				done, err := cl.Agents.ResumeAndReport(ctx, agent)
				c.showEffect(done.Effect)
				return err
			}
		},
	})
}

func (c *cli) agentsStoppedCommand() *cobra.Command {
	cmd := listCommand(c, "List the stopped agents and patterns",
		func(cl *client.Client) func(context.Context, client.ListOptions) (client.StopList, error) {
			return cl.Agents.Stops
		},
		func(l client.StopList) (*table, string) {
			t := newTable("agent", "since", "by", "reason")
			for i := range l.Stops {
				s := &l.Stops[i]
				t.add(text(s.Agent), text(timeText(int64(s.StoppedAt))), text(cmp.Or(s.StoppedBy, "-")), text(s.Reason))
			}
			return t, l.Next
		})
	cmd.Use = "stopped [PREFIX]"
	return cmd
}
