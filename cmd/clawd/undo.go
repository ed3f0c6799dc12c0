package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/jsondiff"
)

func (c *cli) undoCommand() *cobra.Command {
	var flags changeFlags
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "undo REQUEST",
		Short: "Reverse a change of policies, pools, prices, teams or assignments",
		Long: `Reverse a change in the audit log. REQUEST is its ID in the column "request" of
clawd audit. All entries of one command, such as clawd apply, have the same ID
and are reversed together. Usage and credit return with their limits.

The command shows what it will change, and asks first in a terminal. It changes
nothing if one of the objects has changed since. It names each part that it
cannot reverse, with the remedy.`,
		Example: `  clawd audit --search free
  clawd undo 5c1f0a9e77b2 --dry-run
  clawd undo 5c1f0a9e77b2`,
		Args: cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			return c.undo(ctx, cl, args[0], flags)
		}),
	})
	cmd.Flags().BoolVar(&flags.dryRun, "dry-run", false, "show what would change, and change nothing")
	cmd.Flags().BoolVarP(&flags.yes, "yes", "y", false, "do not ask in a terminal")
	return cmd
}

func (c *cli) undo(ctx context.Context, cl *client.Client, request string, flags changeFlags) error {
	asks := c.asks(flags)
	done, err := cl.Audit.Undo(ctx, request, asks || flags.dryRun)
	if err != nil {
		return err
	}
	if err := c.printObjects(done.Objects); err != nil {
		return err
	}
	c.showEffects(done.Effects, nil)
	switch {
	case len(done.Objects) == 0:
		return c.showResult(done, "everything is as before the change already")
	case flags.dryRun:
		return c.showResult(done, "dry run: nothing was changed")
	case asks:
		if err := c.askConsent(); err != nil {
			return err
		}
		if done, err = cl.Audit.Undo(ctx, request, false); err != nil {
			return err
		}
	}
	return c.showResult(done, "undid the change of %s", counted(len(done.Objects), "object"))
}

// withOneRequestID gives all requests of a command the same ID, so that one undo reverses all of them.
func withOneRequestID(ctx context.Context) context.Context {
	var id [6]byte
	_, _ = rand.Read(id[:]) // never fails
	return client.WithRequestID(ctx, hex.EncodeToString(id[:]))
}

// printObjects prints objects of the audit log as clawd apply prints its changes.
func (c *cli) printObjects(objects []client.AuditObject) error {
	for _, o := range objects {
		fields, err := jsondiff.Compare(o.Before, o.After)
		if err != nil {
			return err
		}
		shown := shownChange{Kind: o.Kind, Name: o.Name, Action: actionUpdate, Fields: fields}
		if o.Before == nil {
			shown.Action = actionCreate
		} else if o.After == nil {
			shown.Action = actionDelete
		}
		c.printChange(&shown)
	}
	return nil
}
