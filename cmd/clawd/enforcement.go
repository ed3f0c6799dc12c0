package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
)

func (c *cli) enforcementCommand() *cobra.Command {
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "enforcement",
		Short: "Show where limits are not enforced; turn enforcement off or on",
		Args:  cobra.ArbitraryArgs, // so that an unknown subcommand is an error
	})
	show := c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
		return c.showEnforcement(cl.Enforcement.Get(ctx))
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return c.needsSubcommand(cmd, args)
		}
		return show(cmd, args)
	}
	cmd.AddCommand(c.enforcementOffCommand(), c.enforcementOnCommand())
	return cmd
}

func (c *cli) enforcementOffCommand() *cobra.Command {
	var in client.EnforcementOffRequest
	var span time.Duration
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "off [POLICY...]",
		Short: "Let calls pass their limits for a stated time",
		Long: `Turn enforcement off for some policies, or for the whole tenant. Calls then pass
although they exceed a limit, and are still counted and billed. When the time is
over, each rate limit that was off starts full. Budgets keep their usage.

Stops, limits of 0, allowed models and pools stay in force. So do strict limits,
limits of money and prepaid credit, unless --also names them.`,
		Example: `  clawd enforcement off --for 30m --reason "wrong limit since 14:00"
  clawd enforcement off free pro --for 2h --also strict`,
		Args: cobra.ArbitraryArgs,
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			if span < time.Second {
				return usagef("--for must state how long enforcement stays off, such as --for 30m")
			}
			in.Policies, in.ForSeconds = args, int64(span/time.Second)
			return c.showEnforcement(cl.Enforcement.TurnOff(ctx, in))
		}),
	})
	cmd.Flags().DurationVar(&span, "for", 0, "time after which enforcement returns by itself, at most seven days; required")
	cmd.Flags().StringSliceVar(&in.Also, "also", nil, "further kinds of limits to turn off: strict, money, credit")
	cmd.Flags().StringVar(&in.Reason, "reason", "", "reason, for the status and the audit log")
	return cmd
}

func (c *cli) enforcementOnCommand() *cobra.Command {
	return c.nodeCommand(&cobra.Command{
		Use:   "on [POLICY...]",
		Short: "Enforce limits again before the stated time is over",
		Args:  cobra.ArbitraryArgs,
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			return c.showEnforcement(cl.Enforcement.TurnOn(ctx, args...))
		}),
	})
}

func (c *cli) showEnforcement(state client.EnforcementState, err error) error {
	if err != nil {
		return err
	}
	return c.show(state, func(w io.Writer) error {
		if len(state.Off) == 0 {
			fmt.Fprintf(w, "%s  all limits are enforced\n", c.coloured("on", green))
		}
		for i := range state.Off {
			fmt.Fprintf(w, "%s  %s\n", c.coloured("off", red), enforcementOffText(&state.Off[i]))
			fmt.Fprintf(w, "     still in force: %s\n", state.Off[i].StillEnforced())
		}
		return nil
	})
}

func enforcementOffText(off *client.EnforcementOff) string {
	text := "all policies"
	if off.Policy != "" {
		text = "policy " + printable(off.Policy)
	}
	text += ", until " + timeText(int64(off.Until))
	if off.By != "" {
		text += ", by " + printable(off.By)
	}
	if off.Reason != "" {
		text += ": " + printable(off.Reason)
	}
	return text
}
