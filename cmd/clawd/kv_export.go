package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cli/importers"
	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/platform/atomicfile"
)

// exportedKey is one line of an export.
type exportedKey struct {
	Key string `json:"key"`
	client.Value
	Members     json.RawMessage `json:"members,omitempty"`
	ContentType string          `json:"content_type,omitempty"`
	ExpiresAt   string          `json:"expires_at,omitempty"`
}

func (c *cli) kvExportCommand() *cobra.Command {
	var path string
	cmd := c.kvReadCommand(&cobra.Command{
		Use:   "export [PREFIX]",
		Short: "Write keys with their values as JSON Lines",
		Long: `Write keys with their values as JSON Lines, for 'clawd kv import'. Each line has
"key" and one of "value" (text), "value_base64", "counter" and "members", and may
have "content_type" and "expires_at".

The command reads page by page, so an export is no snapshot: a key that changes
meanwhile has its old or its new value. It leaves out the keys under clawd/,
which belong to the nodes.`,
		Example: `  clawd kv export --file store.jsonl
  clawd kv export agents/ | clawd kv import - --addr http://other:8080`,
		Args: cobra.MaximumNArgs(1),
	}, func(ctx context.Context, kv *client.KV, args []string) error {
		prefix := strings.Join(args, "")
		if path == "" || path == "-" {
			line := progress.New(c.stderr)
			if isTerminal(c.stdout) {
				line = &progress.Line{}
			}
			_, err := c.exportKeys(ctx, kv, prefix, c.stdout, line)
			return err
		}
		exported := 0
		err := replaceFile(path, func(w io.Writer) (err error) {
			exported, err = c.exportKeys(ctx, kv, prefix, w, progress.New(c.stderr))
			return err
		})
		if err != nil {
			return err
		}
		return c.showResult(map[string]any{"file": path, "exported": exported}, "exported  %d  %s", exported, printable(path))
	})
	cmd.Flags().StringVarP(&path, "file", "f", "", "file to write; it appears when it is complete (default: standard output)")
	return cmd
}

// exportKeys writes the keys with a prefix, and returns their number.
func (c *cli) exportKeys(ctx context.Context, kv *client.KV, prefix string, to io.Writer, line *progress.Line) (exported int, err error) {
	defer line.Clear()
	total := 0
	if isTerminal(c.stderr) { // only the bar needs the total
		for _, err := range kv.All(ctx, prefix) {
			if err != nil {
				return 0, err
			}
			if total++; total%1000 == 0 {
				line.Say("counting keys: %d", total)
			}
		}
	}
	w := bufio.NewWriter(to)
	var encoded bytes.Buffer
	enc := json.NewEncoder(&encoded)
	enc.SetEscapeHTML(false)
	o := client.KeyListOptions{ListOptions: client.ListOptions{Prefix: prefix, Limit: 1000}, Values: true}
	for {
		var page client.KeyList
		if err := importers.WhileBusy(ctx, line, func() (err error) { page, err = kv.List(ctx, o); return err }); err != nil {
			return exported, err
		}
		for _, k := range page.Keys {
			if strings.HasPrefix(k.Key, access.ReservedPrefix) {
				continue
			}
			out := exportedKey{Key: k.Key, Value: k.Value, ContentType: k.ContentType, ExpiresAt: k.ExpiresAt}
			if k.ContentType == client.ContentTypeSet && k.Text != nil {
				out = exportedKey{Key: k.Key, Members: json.RawMessage(*k.Text), ExpiresAt: k.ExpiresAt}
			}
			encoded.Reset()
			if err := enc.Encode(out); err != nil {
				return exported, err
			}
			if _, err := w.WriteString(escapeControls(encoded.String())); err != nil {
				return exported, err
			}
			exported++
		}
		line.Show(float64(exported) / float64(max(total, exported, 1)))
		if o.After = page.Next; o.After == "" {
			return exported, w.Flush()
		}
	}
}

// escapeControls escapes the characters in a line of JSON that a terminal would obey, and that package json leaves as they are: DEL, the
// C1 controls, and those that change the direction of text. They occur only in strings, whose meaning stays the same.
func escapeControls(line string) string {
	obeyed := func(r rune) bool { return r >= 0x7f && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) }
	if !strings.ContainsFunc(line, obeyed) {
		return line
	}
	var escaped strings.Builder
	for _, r := range line {
		if obeyed(r) {
			fmt.Fprintf(&escaped, `\u%04x`, r)
		} else {
			escaped.WriteRune(r)
		}
	}
	return escaped.String()
}

// replaceFile writes a file that only its owner can read. After an error, an earlier file of that name is unchanged.
func replaceFile(path string, write func(io.Writer) error) error {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return usagef("%s is not a regular file: name a file, or redirect standard output", path)
	}
	return atomicfile.Stream(path, 0o600, write)
}
