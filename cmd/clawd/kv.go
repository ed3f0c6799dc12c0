package main

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/internal/format/textfile"
)

func (c *cli) kvCommand() *cobra.Command {
	return c.group(&cobra.Command{
		Use:   "kv",
		Short: "Read and write values, counters and sets in the store",
	}, c.kvGetCommand(), c.kvPutCommand(), c.kvIncrCommand(), c.kvAddCommand(), c.kvDiscardCommand(), c.kvMembersCommand(),
		c.kvExpireCommand(), c.kvPersistCommand(), c.kvDelCommand(), c.kvListCommand(), c.kvWatchCommand(), c.kvExportCommand(),
		c.kvImportCommand())
}

// kvVerb is the work of a command of the store.
type kvVerb func(ctx context.Context, kv *client.KV, args []string) error

// kvSessionCommand makes a command of the store. Each run is a new client, so only a file can carry the position to the next.
func (c *cli) kvSessionCommand(cmd *cobra.Command, verb kvVerb) *cobra.Command {
	var path string
	cmd.Flags().StringVar(&path, "position-file", textfile.Getenv("CLAWD_POSITION_FILE"),
		"file that records your position, so that later commands see your writes on any node (CLAWD_POSITION_FILE)")
	cmd.RunE = c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
		if path == "" {
			return verb(ctx, cl.KV, args)
		}
		before, err := textfile.ReadValue(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return usageError{err}
		}
		if !positionText.MatchString(before) {
			return usagef("%s does not contain a position: name a new file", path)
		}
		cl.KV.After(before)
		err = verb(ctx, cl.KV, args)
		return errors.Join(err, replaceFile(path, func(w io.Writer) error {
			_, err := fmt.Fprintln(w, cl.KV.Position())
			return err
		}))
	})
	return c.nodeCommand(cmd)
}

// positionText keeps a command from overwriting a file that has something else.
var positionText = regexp.MustCompile(`^([\w-]+\.\w+,?)*$`)

// kvReadCommand is kvSessionCommand for a read, with --replicas.
func (c *cli) kvReadCommand(cmd *cobra.Command, verb kvVerb) *cobra.Command {
	replicas := cmd.Flags().String("replicas", "", "`majority`: see each write that a majority of the nodes has confirmed, or fail")
	return c.kvSessionCommand(cmd, func(ctx context.Context, kv *client.KV, args []string) error {
		switch *replicas {
		case "":
			return verb(ctx, kv, args)
		case client.ReplicasMajority:
			return verb(ctx, kv.WithMajorityReads(), args)
		}
		return usagef("--replicas must be majority for a read")
	})
}

// kvWriteCommand is kvSessionCommand for a write, with --replicas.
func (c *cli) kvWriteCommand(cmd *cobra.Command, verb kvVerb) *cobra.Command {
	replicas := cmd.Flags().String("replicas", "", "how many `nodes` must have the write on disk: a number, majority or all")
	return c.kvSessionCommand(cmd, func(ctx context.Context, kv *client.KV, args []string) error {
		return verb(ctx, kv.WithReplicas(*replicas), args)
	})
}

func (c *cli) kvGetCommand() *cobra.Command {
	return c.kvReadCommand(&cobra.Command{
		Use:   "get KEY",
		Short: "Print the raw value of a key, the number of a counter, or a set as JSON",
		Args:  cobra.ExactArgs(1),
	}, func(ctx context.Context, kv *client.KV, args []string) error {
		e, err := kv.Get(ctx, args[0])
		if err != nil {
			return err
		}
		return c.show(entryDocument(args[0], e), func(w io.Writer) error {
			if e.Counter != nil {
				_, err := fmt.Fprintln(w, *e.Counter)
				return err
			}
			if _, err := w.Write(e.Value); err != nil {
				return err
			}
			if isTerminal(w) { // start the prompt on a new line
				_, err = fmt.Fprintln(w)
			}
			return err
		})
	})
}

// entryDocument returns the JSON form of an entry, as in a listing with values.
func entryDocument(key string, e client.Entry) client.KeyInfo {
	info := client.KeyInfo{Key: key, Kind: client.KindRegister, ETag: e.ETag}
	if !e.ExpiresAt.IsZero() {
		info.ExpiresAt = e.ExpiresAt.UTC().Format(time.RFC3339)
	}
	if e.Counter != nil {
		info.Kind = client.KindCounter
		info.Value.Counter = e.Counter
		return info
	}
	info.ContentType = e.ContentType
	info.Size = len(e.Value)
	if utf8.Valid(e.Value) {
		s := string(e.Value)
		info.Text = &s
	} else {
		s := base64.StdEncoding.EncodeToString(e.Value)
		info.Base64 = &s
	}
	return info
}

func (c *cli) kvPutCommand() *cobra.Command {
	var (
		o    client.PutOptions
		path string
	)
	cmd := c.kvWriteCommand(&cobra.Command{
		Use:   "put KEY [VALUE]",
		Short: "Store a value from the argument, --file or standard input",
		Example: `  clawd kv put greeting hello --content-type text/plain --ttl 1h
  clawd kv put logo --file logo.png --content-type image/png
  clawd kv put config/model gpt-4o --if-none-match '*'`,
		Args: cobra.RangeArgs(1, 2),
	}, func(ctx context.Context, kv *client.KV, args []string) error {
		if o.TTL < 0 {
			return usagef("--ttl must not be negative; delete a key with 'clawd kv del'")
		}
		value, err := c.readValue(args[1:], path)
		if err != nil {
			return err
		}
		etag, err := kv.Put(ctx, args[0], value, o)
		if err != nil {
			return err
		}
		return c.showResult(map[string]any{"key": args[0], "etag": etag}, "stored  %s  %s", printable(args[0]), etag)
	})
	f := cmd.Flags()
	f.StringVarP(&path, "file", "f", "", "file with the value, or - for standard input")
	f.StringVar(&o.ContentType, "content-type", "", "media type (default application/octet-stream)")
	f.DurationVar(&o.TTL, "ttl", 0, "delete the key after this time (default: never)")
	f.StringVar(&o.IfMatch, "if-match", "", "store only if the key has this ETag")
	f.StringVar(&o.IfNoneMatch, "if-none-match", "", "'*': store only if the key does not exist")
	return cmd
}

// readValue reads the value from the argument, the file or standard input.
func (c *cli) readValue(args []string, path string) ([]byte, error) {
	switch {
	case len(args) > 0 && path != "":
		return nil, usagef("the value is given twice: as an argument and by --file")
	case len(args) > 0:
		return []byte(args[0]), nil
	case path != "" && path != "-":
		value, err := textfile.Read(path, client.MaxValueBytes)
		if err != nil {
			return nil, usageError{err}
		}
		return value, nil
	case path == "" && isTerminalReader(c.stdin):
		return nil, usagef("kv put needs a value: as an argument, by --file, or on standard input")
	}
	// With one byte too many, the node rejects the value as too long.
	return io.ReadAll(io.LimitReader(c.stdin, client.MaxValueBytes+1))
}

func (c *cli) kvIncrCommand() *cobra.Command {
	var (
		by   int64
		ttl  time.Duration
		once tokenArgs
	)
	cmd := c.kvWriteCommand(&cobra.Command{
		Use:   "incr KEY [BY]",
		Short: "Add 1 or BY to a counter and print its value",
		Example: `  clawd kv incr visits
  clawd kv incr stock -3`,
		Args: cobra.RangeArgs(1, 2),
	}, func(ctx context.Context, kv *client.KV, args []string) error {
		amount := by
		if len(args) > 1 {
			n, err := literal.Whole(args[1])
			if err != nil {
				return usagef("BY is %q: %w", args[1], err)
			}
			amount = n
		}
		if amount == 0 {
			return usagef("adding 0 changes nothing")
		}
		n, err := kv.IncrementWithTTL(once.withKey(ctx), args[0], amount, ttl)
		if err != nil {
			return err
		}
		return c.showResult(n, "%d", n.Value)
	})
	cmd.Flags().Int64Var(&by, "by", 1, "amount to add; can be negative")
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "delete the counter after this time, unless it has an expiry already")
	once.onceFlag(cmd)
	return cmd
}

func (c *cli) kvAddCommand() *cobra.Command {
	var ttl time.Duration
	cmd := c.kvWriteCommand(&cobra.Command{
		Use:   "add KEY MEMBER...",
		Short: "Add members to a set, and print how many were new",
		Long: `Add members to a set, and print how many were new. Additions on different nodes are
all kept. A set can have 10,000 members of 64 KiB each, and 1 MiB in all.`,
		Args: cobra.MinimumNArgs(2),
	}, func(ctx context.Context, kv *client.KV, args []string) error {
		added, err := kv.AddWithTTL(ctx, args[0], ttl, args[1:]...)
		if err != nil {
			return err
		}
		return c.showResult(map[string]any{"key": args[0], "added": added}, "added  %d", added)
	})
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "delete the whole set after this time")
	return cmd
}

func (c *cli) kvDiscardCommand() *cobra.Command {
	return c.kvWriteCommand(&cobra.Command{
		Use:   "discard KEY MEMBER...",
		Short: "Remove members from a set, and print how many it had",
		Args:  cobra.MinimumNArgs(2),
	}, func(ctx context.Context, kv *client.KV, args []string) error {
		removed, err := kv.Remove(ctx, args[0], args[1:]...)
		if err != nil {
			return err
		}
		return c.showResult(map[string]any{"key": args[0], "removed": removed}, "removed  %d", removed)
	})
}

func (c *cli) kvMembersCommand() *cobra.Command {
	return c.kvReadCommand(&cobra.Command{
		Use:   "members KEY",
		Short: "Print the members of a set, one per line, in the order of their addition",
		Args:  cobra.ExactArgs(1),
	}, func(ctx context.Context, kv *client.KV, args []string) error {
		members, err := kv.Members(ctx, args[0])
		if err != nil {
			return err
		}
		return c.show(map[string]any{"key": args[0], "members": append([]string{}, members...)}, func(w io.Writer) error {
			for _, m := range members {
				if _, err := fmt.Fprintln(w, printable(m)); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

func (c *cli) kvExpireCommand() *cobra.Command {
	return c.kvWriteCommand(&cobra.Command{
		Use:     "expire KEY DURATION",
		Short:   "Delete a key of any kind after a time, without changing its value",
		Example: "  clawd kv expire sessions/42 30m",
		Args:    cobra.ExactArgs(2),
	}, func(ctx context.Context, kv *client.KV, args []string) error {
		ttl, err := literal.Duration(args[1])
		if err != nil || ttl <= 0 {
			return usagef("DURATION is %q: %w, above 0", args[1], literal.ErrDuration)
		}
		if err := kv.Expire(ctx, args[0], ttl); err != nil {
			return err
		}
		return c.showResult(map[string]any{"key": args[0], "ttl_ms": ttl.Milliseconds()}, "expires  %s  in %s", printable(args[0]),
			durationText(ttl.Milliseconds()))
	})
}

func (c *cli) kvPersistCommand() *cobra.Command {
	return c.kvWriteCommand(&cobra.Command{
		Use:   "persist KEY",
		Short: "Remove the expiry of a key",
		Args:  cobra.ExactArgs(1),
	}, func(ctx context.Context, kv *client.KV, args []string) error {
		if err := kv.Persist(ctx, args[0]); err != nil {
			return err
		}
		return c.showResult(map[string]any{"key": args[0], "persistent": true}, "expires  %s  never", printable(args[0]))
	})
}

func (c *cli) kvDelCommand() *cobra.Command {
	var (
		ifMatch  string
		byPrefix bool
	)
	cmd := c.kvWriteCommand(&cobra.Command{
		Use:     "del KEY",
		Aliases: []string{"delete"},
		Short:   "Delete a key, or all keys with a prefix",
		Example: "  clawd kv del --prefix agents/42/",
		Args:    cobra.ExactArgs(1),
	}, func(ctx context.Context, kv *client.KV, args []string) error {
		if byPrefix {
			deleted, err := kv.DeletePrefix(ctx, args[0])
			if err != nil && deleted > 0 {
				return fmt.Errorf("after deleting %d keys: %w", deleted, err)
			}
			if err != nil {
				return err
			}
			return c.showResult(map[string]any{"prefix": args[0], "deleted": deleted}, "deleted  %d", deleted)
		}
		if err := kv.Delete(ctx, args[0], ifMatch); err != nil {
			return err
		}
		return c.showResult(map[string]any{"key": args[0], "deleted": true}, "deleted  %s", printable(args[0]))
	})
	cmd.Flags().StringVar(&ifMatch, "if-match", "", "delete only if the key has this ETag")
	cmd.Flags().BoolVar(&byPrefix, "prefix", false, "delete all keys that begin with KEY, 10,000 at a time")
	cmd.MarkFlagsMutuallyExclusive("if-match", "prefix")
	return cmd
}

func (c *cli) kvListCommand() *cobra.Command {
	var (
		p      paging
		values bool
	)
	cmd := c.kvReadCommand(&cobra.Command{
		Use:   "list [PREFIX]",
		Short: "List keys by name",
		Args:  cobra.MaximumNArgs(1),
	}, func(ctx context.Context, kv *client.KV, args []string) error {
		l, err := kv.List(ctx, client.KeyListOptions{ListOptions: p.options(args), Values: values})
		if err != nil {
			return err
		}
		return c.showPage(l, keyTable(l.Keys, values), l.Next)
	})
	p.flags(cmd)
	cmd.Flags().BoolVar(&values, "values", false, "include the values")
	return cmd
}

func keyTable(keys []client.KeyInfo, values bool) *table {
	t := newTable("key", "kind", "size", "content type", "etag", "expires", "value")
	if !values {
		t.header = t.header[:len(t.header)-1]
	}
	for _, k := range keys {
		bytes := itoa(int64(k.Size))
		if k.Kind == client.KindCounter {
			bytes = "-"
		}
		if k.ContentType == client.ContentTypeSet {
			k.Kind, k.ContentType = "set", ""
		}
		row := []cell{
			text(k.Key), text(k.Kind), num(bytes), text(cmp.Or(k.ContentType, "-")),
			text(cmp.Or(k.ETag, "-")), text(cmp.Or(k.ExpiresAt, "-")),
		}
		if values {
			row = append(row, cell{text: shortValue(k.Value, k.ContentType)})
		}
		t.add(row...)
	}
	return t
}

func (c *cli) kvWatchCommand() *cobra.Command {
	var (
		o     client.WatchOptions
		count int
	)
	cmd := c.kvSessionCommand(&cobra.Command{
		Use:   "watch [PREFIX]",
		Short: "Print changes of keys as they happen",
		Long: `Print changes of keys as they happen, until interrupted. After a connection
error, the command continues with the next change. '-o json' prints one document
per change and line.`,
		Args: cobra.MaximumNArgs(1),
	}, func(ctx context.Context, kv *client.KV, args []string) error {
		if len(args) > 0 {
			o.Prefix = args[0]
		}
		begun := sync.OnceFunc(func() { fmt.Fprintln(c.stderr, "watching") })
		o.Opened = func(string) { begun() }
		seen := 0
		for e, err := range kv.Watch(ctx, o) {
			if err != nil {
				return err
			}
			if err := c.showEvent(e); err != nil {
				return err
			}
			if seen++; seen == count {
				return nil
			}
		}
		return nil
	})
	f := cmd.Flags()
	f.StringVar(&o.Prefix, "prefix", "", "show only keys with this prefix (or pass it as an argument)")
	f.StringVar(&o.After, "after", "", "ID of the last change that was seen; starts with the changes after it")
	f.BoolVar(&o.Initial, "initial", false, "begin with the present content: reset, a put for each key, and synced")
	f.IntVarP(&count, "count", "n", 0, "stop after this number of events (0 = never)")
	return cmd
}

func (c *cli) showEvent(e client.Event) error {
	if c.format == formatJSON {
		return c.showJSON(e)
	}
	verb := c.coloured(fmt.Sprintf("%-6s", e.Type), eventColours[e.Type])
	line := verb
	if e.Key != "" {
		line += "  " + printable(e.Key)
	}
	if value := shortValue(e.Value, e.ContentType); value != "" {
		line += "  " + value
	}
	_, err := fmt.Fprintln(c.stdout, line)
	return err
}

var eventColours = map[string]colour{
	client.EventPut: green, client.EventDelete: red, client.EventReset: yellow, client.EventSynced: yellow,
}

// shownValue is the maximum number of bytes of a value in one line.
const shownValue = 80

// shortValue formats a value on one line.
func shortValue(v client.Value, contentType string) string {
	switch {
	case v.Counter != nil:
		return itoa(*v.Counter)
	case v.Text != nil && len(*v.Text) > shownValue:
		return printable(strings.ToValidUTF8((*v.Text)[:shownValue], "")) + "…"
	case v.Text != nil:
		return printable(*v.Text)
	case v.Base64 != nil:
		return "(" + contentType + ")"
	}
	return ""
}
