package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
)

func (c *cli) auditCommand() *cobra.Command {
	var before string
	var limit int
	var follow bool
	var filter client.AuditFilter
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "audit",
		Short: "Show the audit log of the cluster, newest entries first",
		Long: `Show who changed configuration, access or membership, newest entries first.
A warning names the nodes that do not answer. With --request, the command also
shows each changed field before and after. clawd undo reverses a request.`,
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			log := &auditReader{client: cl, stderr: c.stderr, filter: filter}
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
				if filter.Request != "" {
					if err := c.printEntryObjects(page.Entries); err != nil {
						return err
					}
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
	cmd.Flags().StringVar(&filter.Search, "search", "", "show only entries that contain this `text`, such as the name of a policy or a key")
	cmd.Flags().StringVar(&filter.Request, "request", "", "show only the entries with this request `ID`, and their objects")
	cmd.Flags().StringVar(&filter.Result, "result", "", "show only entries with this result: done, refused or failed")
	cmd.MarkFlagsMutuallyExclusive("follow", "before")
	return cmd
}

// printEntryObjects prints the objects of some entries, in the order in which they were changed.
func (c *cli) printEntryObjects(entries []client.AuditEntry) error {
	for _, e := range slices.Backward(entries) {
		if err := c.printObjects(e.ChangedObjects()); err != nil {
			return err
		}
	}
	return nil
}

// auditReader reads the log of the cluster, and says once what it lacks.
type auditReader struct {
	client *client.Client
	stderr io.Writer
	filter client.AuditFilter
	lacks  string
}

// page returns a page of the log. A number as before means the log of one node.
func (r *auditReader) page(ctx context.Context, before string, limit int) (client.AuditPage, error) {
	if _, err := strconv.ParseUint(before, 10, 64); err == nil {
		if r.filter != (client.AuditFilter{}) {
			return client.AuditPage{}, usagef("a filter does not go with a number in --before: use the value that the page before has printed")
		}
		return r.client.Audit.List(ctx, before, limit)
	}
	lacks := ""
	page, err := r.client.Audit.Search(ctx, r.filter, before, limit)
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
