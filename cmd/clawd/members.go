package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
)

func (c *cli) membersCommand() *cobra.Command {
	list := c.membersListCommand("members")
	list.Short = "List members; join, leave or remove nodes"
	list.Args = cobra.ArbitraryArgs // so that an unknown subcommand is an error
	show := list.RunE
	list.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return c.needsSubcommand(cmd, args)
		}
		return show(cmd, args)
	}
	list.AddCommand(c.membersListCommand("list"), c.membersJoinCommand(), c.membersLeaveCommand(), c.membersForgetCommand())
	return list
}

func (c *cli) membersListCommand(use string) *cobra.Command {
	return c.nodeCommand(&cobra.Command{
		Use:   use,
		Short: "List the members from the view of one node",
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			info, err := cl.Cluster.Get(ctx)
			if err != nil {
				return err
			}
			defer c.noteTolerance(info)
			return c.showPage(info, memberTable(info), "")
		}),
	})
}

var stateColours = map[string]colour{
	client.StateReady: green, client.StateJoining: yellow, client.StateLeaving: yellow, client.StateFailed: red, client.StateLeft: faint,
}

// memberTable marks the called node with a star. It is the first row; an earlier node may have
// had the same name.
func memberTable(info client.ClusterInfo) *table {
	t := newTable("name", "state", "node", "http", "peer", "staleness", "skew", "lag rows", "version", "round trip", "delay", "standing")
	for i, m := range info.Members {
		name := m.Name
		if i == 0 && name == info.Self {
			name += " *"
		}
		t.add(
			text(name), tinted(m.State, stateColours[m.State]), text(m.Node),
			text(cmp.Or(m.HTTPAddr, "-")), text(cmp.Or(m.PeerAddr, "-")),
			num(durationText(m.StalenessMS)), num(durationText(m.ClockSkewMS)), num(itoa(m.LagRows)), text(cmp.Or(m.Version, "-")),
			num(measuredText(m.RoundTripMS)), num(measuredText(m.DelayMS)), text(standingText(m)),
		)
	}
	return t
}

// standingText shows a serving member with a vote as "voting".
func standingText(m client.Member) string {
	if m.Votes != nil && *m.Votes {
		return "voting"
	}
	return cmp.Or(m.Standing, "-")
}

// noteTolerance writes to the standard error, because scripts count the lines of the table.
func (c *cli) noteTolerance(info client.ClusterInfo) {
	switch n := info.ToleratedFailures; {
	case n == nil || len(info.Members) == 1:
	case *n < 0:
		fmt.Fprintln(c.stderr, "note: majority reads and writes fail: start or forget the absent members")
	default:
		fmt.Fprintf(c.stderr, "note: further failures that majority reads and writes tolerate: %d\n", *n)
	}
}

func measuredText(ms *int64) string {
	if ms == nil {
		return "-"
	}
	return durationText(*ms)
}

func (c *cli) membersJoinCommand() *cobra.Command {
	return c.nodeCommand(&cobra.Command{
		Use:   "join ADDRESS...",
		Short: "Make the node join others at their gossip addresses (host:port)",
		Args:  cobra.MinimumNArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			n, err := cl.Cluster.Join(ctx, args...)
			if err != nil {
				return err
			}
			return c.showResult(map[string]any{"joined": n}, "joined  %d of %d answered", n, len(args))
		}),
	})
}

func (c *cli) membersLeaveCommand() *cobra.Command {
	return c.nodeCommand(&cobra.Command{
		Use:   "leave",
		Short: "Drain the node, make it leave the cluster and stop it",
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			if err := cl.Cluster.Leave(ctx); err != nil {
				return err
			}
			return c.showResult(map[string]any{"state": client.StateLeaving}, "leaving  %s", cl.BaseURL())
		}),
	})
}

func (c *cli) membersForgetCommand() *cobra.Command {
	var acceptRisk bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "forget MEMBER",
		Short: "Permanently remove a failed member (name or node ID)",
		Long: `Permanently remove a failed member, so that the others no longer wait for it. It
must be stopped. If it starts again, it moves its data aside and joins as a new
node.

If several members have the same name, the name refers to the failed one. If
several of these have failed, the command lists their node IDs.

The others take over the member's part of strict refilling limits, of
concurrency and of later periods. Its part of the running strict budgets stays
unusable, because it may have spent it. --accept-risk divides the rest of these
budgets again, also after the member was forgotten. What the member admitted
without telling a peer can then be spent a second time.`,
		Args: cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			forget := cl.Cluster.Forget
			if acceptRisk {
				forget = cl.Cluster.ForgetAndDivide
			}
			f, err := forget(ctx, args[0])
			if err != nil {
				return err
			}
			return c.showResult(f, "forgotten  %s (%s)%s", printable(f.Member), f.Node, recoveryText(f))
		}),
	})
	cmd.Flags().BoolVar(&acceptRisk, "accept-risk", false, "divide the rest of the running strict budgets again")
	return cmd
}

// recoveryText returns the lines that say what the removal of a member returns of the strict limits.
func recoveryText(f client.Forgotten) (text string) {
	r := f.Strict
	if r == nil {
		return ""
	}
	if r.Refill > 0 {
		text += fmt.Sprintf("\nrecovered  %.0f %% of strict refilling limits, of concurrency and of later periods", 100*r.Refill)
	}
	if r.RecoveredBudgets > 0 {
		text += fmt.Sprintf("\nrecovered  %.0f %% of the running strict budgets, minus what is known as spent", 100*r.RecoveredBudgets)
	}
	if r.Pending {
		return text + "\npending    the members have not yet agreed on the new division: see clawd status"
	}
	if r.LostBudgets > 0 {
		text += fmt.Sprintf("\nlost       up to %.0f %% of the running strict budgets; --accept-risk divides them again", 100*r.LostBudgets)
	}
	return text
}
