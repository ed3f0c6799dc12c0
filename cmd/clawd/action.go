package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/access"
)

// action describes a command that changes the object that its argument names.
type action struct {
	use, short string
	member     string // JSON member with the name of the object
	done       string // JSON member and word for the result
	note       string // says what the command has not done
	do         func(cl *client.Client) func(ctx context.Context, name string) error
}

func (c *cli) actionCommand(a action) *cobra.Command {
	return c.nodeCommand(&cobra.Command{
		Use:   a.use,
		Short: a.short,
		Args:  cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			if err := a.do(cl)(ctx, args[0]); err != nil {
				return err
			}
			if a.note != "" {
				fmt.Fprintln(c.stderr, "note:", a.note)
			}
			name := access.Mask(args[0])
			return c.showResult(map[string]any{a.member: name, a.done: true}, "%s  %s", a.done, printable(name))
		}),
	})
}
