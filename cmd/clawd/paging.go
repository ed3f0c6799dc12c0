package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/shell"
)

// paging holds the arguments and flags of all listings: [PREFIX], --after, --limit.
type paging struct {
	prefix, after string
	limit         int
}

func (p *paging) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&p.prefix, "prefix", "", "list only names with this prefix (or pass it as an argument)")
	f.StringVar(&p.after, "after", "", "list only names after this one, to continue a listing")
	f.IntVar(&p.limit, "limit", 1000, "maximum number of names, up to 1000")
}

func (p *paging) options(args []string) client.ListOptions {
	o := client.ListOptions{Prefix: p.prefix, After: p.after, Limit: p.limit}
	if len(args) > 0 {
		o.Prefix = args[0]
	}
	return o
}

// listCommand lists names page by page. method selects the call of the client, and table formats
// its result and returns the last name if more follow.
func listCommand[L any](
	c *cli, short string,
	method func(*client.Client) func(context.Context, client.ListOptions) (L, error),
	table func(L) (t *table, next string),
) *cobra.Command {
	var p paging
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "list [PREFIX]",
		Short: short,
		Args:  cobra.MaximumNArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			l, err := method(cl)(ctx, p.options(args))
			if err != nil {
				return err
			}
			t, next := table(l)
			return c.showPage(l, t, next)
		}),
	})
	p.flags(cmd)
	return cmd
}

// showPage prints a table, or the JSON form of page, and how to continue the listing.
func (c *cli) showPage(page any, t *table, next string) error {
	return c.show(page, func(io.Writer) error {
		err := c.showTable(t)
		if next != "" { // on stderr, because it is not part of the table
			fmt.Fprintf(c.stderr, "more follow: add --after %s\n", shell.Quote(next))
		}
		return err
	})
}
