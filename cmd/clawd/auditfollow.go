package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/client"
)

// auditPollInterval is how often --follow polls the audit log.
const auditPollInterval = time.Second

// followAudit prints entries as they are written, oldest first, until the context ends. It
// starts with the newest page and misses no entry that a reachable node still has, however many are
// written between two polls.
func (c *cli) followAudit(ctx context.Context, log *auditReader, limit int) error {
	page, err := log.page(ctx, "", limit)
	if err != nil {
		return err
	}
	fresh := page.Entries
	seen := auditPosition{last: make(map[string]client.AuditEntry)}
	if len(fresh) > 0 {
		seen.began = fresh[len(fresh)-1].At
	}
	for {
		for _, e := range slices.Backward(fresh) {
			seen.last[e.Node] = e
			if err := c.auditLine(&e); err != nil {
				return err
			}
		}
		select {
		case <-time.After(auditPollInterval):
		case <-ctx.Done():
			return nil
		}
		if fresh, err = log.since(ctx, seen); err != nil && ctx.Err() == nil {
			return err
		}
	}
}

// auditPosition is how far the log of each node is printed.
type auditPosition struct {
	began string                       // the time of the first printed entry
	last  map[string]client.AuditEntry // by node
}

func (p auditPosition) includes(e client.AuditEntry) bool {
	last, found := p.last[e.Node]
	if !found {
		return isEarlier(e.At, p.began)
	}
	return e.Seq <= last.Seq && !isEarlier(last.At, e.At) // a node with a new disk counts from 1 again
}

// isEarlier compares two times in UTC, whose fractions may differ in length.
func isEarlier(a, b string) bool { return strings.TrimSuffix(a, "Z") < strings.TrimSuffix(b, "Z") }

// since returns the entries after a position, newest first.
func (r *auditReader) since(ctx context.Context, seen auditPosition) (fresh []client.AuditEntry, err error) {
	for before := ""; ; {
		page, err := r.page(ctx, before, 0)
		if err != nil {
			return nil, err
		}
		unseen := slices.DeleteFunc(page.Entries, seen.includes)
		fresh = append(fresh, unseen...)
		if len(unseen) == 0 || page.Next == "" {
			return fresh, nil
		}
		before = page.Next
	}
}

func (c *cli) auditLine(e *client.AuditEntry) error {
	if c.format == formatJSON {
		return c.showJSON(e)
	}
	_, err := fmt.Fprintf(c.stdout, "%s  %s  %s  %s  %s  %s  %s  %s  %s\n",
		e.At, cmp.Or(e.Key, "-"), cmp.Or(e.Tenant, "-"), e.Remote, e.Action, cmp.Or(e.Target, "-"), e.Result,
		printable(cmp.Or(e.KeyName, "-")), printable(firstChange(e)))
	return err
}
