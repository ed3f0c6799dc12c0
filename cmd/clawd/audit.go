package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
)

func (c *cli) auditCommand() *cobra.Command {
	var before string
	var limit int
	var follow bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "audit",
		Short: "Show the audit log of the cluster, newest entries first",
		Long: `Show who changed configuration, access or membership, newest entries first.
A warning names the nodes that do not answer.`,
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			log := &auditReader{client: cl, stderr: c.stderr}
			if follow {
				return c.followAudit(ctx, log, limit)
			}
			page, err := log.page(ctx, before, limit)
			if err != nil {
				return err
			}
			return c.show(page, func(io.Writer) error {
				if err := c.showTable(auditTable(page.Entries)); err != nil {
					return err
				}
				if page.Next != "" {
					c.printf("\nolder entries: --before %s", page.Next)
				}
				return nil
			})
		}),
	})
	cmd.Flags().StringVar(&before, "before", "", "show entries before this one")
	cmd.Flags().IntVar(&limit, "limit", 50, "maximum number of entries")
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "print new entries as they are written, oldest first")
	cmd.MarkFlagsMutuallyExclusive("follow", "before")
	return cmd
}

// auditReader reads the log of the cluster, and says once what it lacks.
type auditReader struct {
	client *client.Client
	stderr io.Writer
	lacks  string
}

// page returns a page of the log. A number as before means the log of one node.
func (r *auditReader) page(ctx context.Context, before string, limit int) (client.AuditPage, error) {
	if _, err := strconv.ParseUint(before, 10, 64); err == nil {
		return r.client.Audit.List(ctx, before, limit)
	}
	lacks := ""
	page, err := r.client.Audit.OfCluster(ctx, before, limit)
	if len(page.Unreachable) > 0 {
		lacks = fmt.Sprintf("warning: the entries of these nodes are missing, because they do not answer: %s\n",
			printable(strings.Join(page.Unreachable, ", ")))
	}
	if len(page.Lost) > 0 {
		lacks += fmt.Sprintf("warning: earlier entries of these nodes are missing, because they were removed or have lost their disks: %s\n",
			printable(strings.Join(page.Lost, ", ")))
	}
	if err == nil && lacks != r.lacks {
		fmt.Fprint(r.stderr, lacks)
		r.lacks = lacks
	}
	return page, err
}

var auditColours = map[string]colour{client.AuditDone: green, client.AuditRefused: yellow, client.AuditFailed: red}

func auditTable(entries []client.AuditEntry) *table {
	t := newTable("at", "key", "tenant", "from", "action", "target", "result", "request", "by", "change")
	for _, e := range entries {
		t.add(text(toSecond(e.At)), text(cmp.Or(e.Key, "-")), text(cmp.Or(e.Tenant, "-")), text(e.Remote), text(e.Action),
			text(cmp.Or(e.Target, "-")), tinted(e.Result, auditColours[e.Result]), text(e.RequestID),
			text(cmp.Or(e.KeyName, "-")), text(firstChange(&e)))
	}
	return t
}

// firstChange returns the changes of an entry as far as a line has room for them.
func firstChange(e *client.AuditEntry) string {
	first, _, hasMore := strings.Cut(e.Changes, "\n")
	if hasMore {
		return first + " (-o json has more)"
	}
	return cmp.Or(first, "-")
}
