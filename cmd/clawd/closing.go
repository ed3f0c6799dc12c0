package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/literal"
)

func (c *cli) usageClosingCommand() *cobra.Command {
	var backfill bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "closing [DAYS]",
		Short: "Show or set for how many days usage is accepted after it occurred",
		Args:  cobra.MaximumNArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			set := cl.Usage.SetClosing
			if backfill {
				if len(args) == 0 {
					return usagef("--backfill needs the number of days")
				}
				set = cl.Usage.Backfill
			}
			if len(args) == 1 {
				days, err := literal.Whole(args[0])
				if err != nil {
					return usagef("%q is not a whole number of days", args[0])
				}
				if err := set(ctx, int(days)); err != nil {
					return err
				}
			}
			have, err := cl.Usage.Closing(ctx)
			if err != nil {
				return err
			}
			return c.showResult(have, "usage is accepted for %d days after it occurred", have.Days)
		}),
	})
	cmd.Flags().BoolVar(&backfill, "backfill", false,
		"accept earlier usage, too; an event whose ID is forgotten is billed again if it is sent again")
	return cmd
}

func (c *cli) usageDetailsCommand() *cobra.Command {
	return c.nodeCommand(&cobra.Command{
		Use:   "details [on|off]",
		Short: "Show or set whether time of day, session and tag are recorded",
		Args:  cobra.MaximumNArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			if len(args) == 1 {
				record, err := literal.Bool(args[0])
				if err != nil {
					return usagef("%q is neither on nor off", args[0])
				}
				if err := cl.Usage.SetDetails(ctx, record); err != nil {
					return err
				}
			}
			have, err := cl.Usage.Closing(ctx)
			if err != nil {
				return err
			}
			if have.Details != nil && *have.Details {
				return c.showResult(have, "details of usage are recorded")
			}
			return c.showResult(have, "details of usage are not recorded")
		}),
	})
}
