package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
)

func (c *cli) keyRotateCommand() *cobra.Command {
	var grace time.Duration
	var file string
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "rotate [ID|KEY]",
		Short: "Replace a key by a new one; the old key ends after --grace",
		Long: `Replace a key by a new one; the old key ends after --grace.

A person in a team needs no administrator: load your key file, and name it with
--file. The new key keeps the expiry and the scope, and replaces the old one in
that file.`,
		Example: `  clawd key rotate 0123456789abcdef --grace 1h
  clawd key rotate --file ada.env`,
		Args: cobra.MaximumNArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			switch {
			case grace < 0:
				return usagef("--grace %v is negative", grace)
			case (file == "") == (len(args) == 0):
				return usagef("clawd key rotate takes one of ID, KEY and --file FILE")
			case file != "":
				return c.rotateInFile(ctx, cl, file, grace)
			}
			made, err := cl.Keys.Rotate(ctx, args[0], grace)
			if err != nil {
				return withMemberAdvice(err)
			}
			return c.showSecret(made)
		}),
	})
	cmd.Flags().DurationVar(&grace, "grace", 0, "time for which the old key remains valid (default: none)")
	cmd.Flags().StringVar(&file, "file", "", "replace the key that you use, also in this `file`")
	return cmd
}

// rotateInFile replaces the caller's key. It first checks that it can write the file, because a node shows
// the new key only once.
func (c *cli) rotateInFile(ctx context.Context, cl *client.Client, file string, grace time.Duration) error {
	old, err := c.key()
	if err != nil {
		return err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return plainPath(err)
	}
	if old == "" || !strings.Contains(string(text), old) {
		return usagef("%s lacks the key that this shell uses: open a new shell, and load that file with source", printable(file))
	}
	trial, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		return plainPath(err)
	}
	_ = trial.Close() // Nothing was written.
	made, err := cl.Keys.Rotate(ctx, old, grace)
	if err != nil {
		return err
	}
	//nolint:gosec // the user named the file
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(string(text), old, made.Key)), 0o600); err != nil {
		return errors.Join(fmt.Errorf("the key is replaced, but you must save it yourself: %w", err), c.showSecret(made))
	}
	return c.showResult(map[string]any{"id": made.ID, "file": file}, "replaced  the key in %s; load the file again with source", printable(file))
}
