package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/client"
)

// auditPollInterval is how often --follow polls the audit log.
const auditPollInterval = time.Second

// followAudit prints entries as they are written, oldest first, until the context ends. It
// starts with the newest page and misses no entry that the node still has, however many are
// written between two polls.
func (c *cli) followAudit(ctx context.Context, cl *client.Client, limit int) error {
	page, err := cl.Audit.List(ctx, "", limit)
	if err != nil {
		return err
	}
	fresh := page.Entries
	last := uint64(0)
	tick := time.NewTicker(auditPollInterval)
	defer tick.Stop()
	for {
		for _, e := range slices.Backward(fresh) {
			last = max(last, e.Seq)
			if err := c.auditLine(&e); err != nil {
				return err
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
		if fresh, err = auditSince(ctx, cl, last); err != nil && ctx.Err() == nil {
			return err
		}
	}
}

// auditSince returns the entries after seq, newest first.
func auditSince(ctx context.Context, cl *client.Client, seq uint64) (fresh []client.AuditEntry, err error) {
	before := ""
	for {
		page, err := cl.Audit.List(ctx, before, 0)
		if err != nil {
			return nil, err
		}
		for _, e := range page.Entries {
			if e.Seq <= seq {
				return fresh, nil
			}
			fresh = append(fresh, e)
		}
		if before = page.Next; before == "" {
			return fresh, nil
		}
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
