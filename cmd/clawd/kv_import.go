package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/importers"
	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/cli/tabular"
)

func (c *cli) kvImportCommand() *cobra.Command {
	var (
		encoding string
		dry      bool
	)
	cmd := c.kvWriteCommand(&cobra.Command{
		Use:   "import FILE",
		Short: "Store the keys of a file with JSON Lines",
		Long: `Store the keys of a file with JSON Lines, such as that of 'clawd kv export'. - reads
standard input. The file can be a JSON array, compressed, or in UTF-16.

Each object has "key" and one of "value", "value_base64", "counter" and "members".
It may have "content_type", and "expires_at" or "ttl_seconds". A value that is not
a string is stored as JSON. The file can have any size; an object can have 8 MiB,
and its value 1 MiB.

Each key gets the content and the expiry that the file states, and other keys stay.
So you can run the command again after an interruption. It skips keys that have
expired, and lists the lines that it rejects.`,
		Example: `  clawd kv import store.jsonl --replicas majority
  echo '{"key":"config/limits","value":{"tokens":500}}' | clawd kv import -`,
		Args: cobra.ExactArgs(1),
	}, func(ctx context.Context, kv *client.KV, args []string) error {
		i := &importers.KeyImport{KV: kv, Line: progress.New(c.stderr), Dry: dry}
		r, name, closeInput, err := c.openInput(args[0], i.Line)
		if err != nil {
			return err
		}
		defer func() { _ = closeInput() }() // only read
		if r, err = tabular.Text(r, encoding); err == nil {
			err = i.Run(ctx, r)
		}
		i.Line.Clear()
		if err != nil && i.Imported == 0 {
			return fmt.Errorf("%s: %w", name, err)
		}
		if err := c.show(i, func(w io.Writer) error { return printKeyReport(w, i) }); err != nil {
			return err
		}
		if err != nil {
			return withHint(fmt.Errorf("%s: %w", name, err), "remove the cause and run the command again")
		}
		if i.Rejected > 0 {
			return fmt.Errorf("%s: %d of %d entries were rejected", name, i.Rejected, i.Imported+i.Expired+i.Rejected)
		}
		return nil
	})
	cmd.Flags().StringVar(&encoding, "encoding", "", "encoding of the file, such as windows-1252 (default: UTF-8, or what a byte order mark says)")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "only read the file; the node may still reject names, large sets, and keys of another kind")
	return cmd
}

func printKeyReport(w io.Writer, i *importers.KeyImport) error {
	verb := "imported"
	if i.Dry {
		verb = "readable"
	}
	_, err := fmt.Fprintf(w, "%s  %d\nexpired   %d\nrejected  %d\n", verb, i.Imported, i.Expired, i.Rejected)
	for _, reason := range i.Reasons {
		fmt.Fprintf(w, "  %s\n", printable(reason.String()))
	}
	return err
}
