package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
)

func (c *cli) usageAgesCommand() *cobra.Command {
	var wanted client.UsageAges
	var flags changeFlags
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "ages",
		Short: "Show or set for how many days the cluster keeps bills and their details",
		Long: `Show or set for how many days the cluster keeps bills and their details, in all
tenants. The details are the sessions, tags and times of day. If a shorter age
deletes any usage, the command shows that and asks first. A script needs --yes.`,
		Example: `  clawd usage ages
  clawd usage ages --bills 90 --details 30`,
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			const result = "bills stay %d days, and their details %d days"
			if wanted == (client.UsageAges{}) {
				have, err := cl.Usage.Ages(ctx)
				if err != nil {
					return err
				}
				return c.showResult(have, result, have.BillDays, have.DetailDays)
			}
			planned, err := cl.Usage.CheckAges(ctx, wanted)
			if err != nil {
				return err
			}
			if err := c.confirmDeletion(planned.Deletes, flags); err != nil {
				return err
			}
			if flags.dryRun {
				return c.showResult(planned, "dry run: nothing was changed")
			}
			done, err := cl.Usage.SetAges(ctx, client.UsageAgesRequest{UsageAges: wanted, AcceptDeletion: flags.yes || len(planned.Deletes) > 0})
			if err != nil {
				return err
			}
			return c.showResult(done, result, done.BillDays, done.DetailDays)
		}),
	})
	f := cmd.Flags()
	f.Uint32Var(&wanted.BillDays, "bills", 0, "`days` for which bills stay, from 62 to 400")
	f.Uint32Var(&wanted.DetailDays, "details", 0, "`days` for which their details stay, from 2 to 100")
	f.BoolVar(&flags.dryRun, "dry-run", false, "show what would be deleted, and change nothing")
	f.BoolVarP(&flags.yes, "yes", "y", false, "delete without asking")
	return cmd
}

// confirmDeletion prints what a change deletes for good, and returns an error unless the user agrees.
func (c *cli) confirmDeletion(sentences []string, flags changeFlags) error {
	for _, sentence := range sentences {
		fmt.Fprintln(c.stderr, harmless(sentence))
	}
	switch {
	case len(sentences) == 0 || flags.yes || flags.dryRun:
		return nil
	case c.asks(flags):
		return c.askConsent()
	}
	return withHint(errDeclined, "to delete that usage, add --yes")
}
