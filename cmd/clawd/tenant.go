package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
)

func (c *cli) tenantCommand() *cobra.Command {
	return c.group(&cobra.Command{
		Use:   "tenant",
		Short: "Manage tenants and their quotas",
	}, c.tenantListCommand(), c.tenantSetCommand(), c.tenantDeleteCommand())
}

func (c *cli) tenantListCommand() *cobra.Command {
	return listCommand(c, "List tenants with their quotas and usage",
		func(cl *client.Client) func(context.Context, client.ListOptions) (client.TenantList, error) {
			return cl.Tenants.List
		},
		func(l client.TenantList) (*table, string) { return tenantTable(l.Tenants), l.Next })
}

func tenantTable(tenants []client.Tenant) *table {
	t := newTable("tenant", "requests/s", "agents", "kv bytes", "holds", "watchers", "merge share", "refused")
	for _, x := range tenants {
		t.add(text(x.Tenant), num(quotaText(x.Quota.RequestsPerSecond)), num(usageText(x.Usage.Agents, x.Quota.Agents)),
			num(usageText(x.Usage.KVBytes, x.Quota.KVBytes)), num(usageText(x.Usage.Holds, x.Quota.Holds)),
			num(usageText(x.Usage.Watchers, x.Quota.Watchers)), num(quotaText(x.Quota.MergeShare)),
			num(itoa(int64(x.Usage.Refused))))
	}
	return t
}

func quotaText(n int64) string {
	if n == 0 {
		return "-"
	}
	return itoa(n)
}

// usageText formats usage and quota. Usage without a quota is not always counted.
func usageText(used, bound int64) string {
	if bound == 0 {
		return "-"
	}
	return itoa(used) + "/" + itoa(bound)
}

func (c *cli) tenantSetCommand() *cobra.Command {
	var q client.Quota
	cmd := c.nodeCommand(&cobra.Command{
		Use:     "set NAME",
		Short:   "Create a tenant or replace all of its quotas",
		Example: "  clawd tenant set acme --requests-per-second 5000 --agents 100000",
		Args:    cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			t, err := cl.Tenants.Put(ctx, args[0], q)
			if err != nil {
				return err
			}
			return c.showPage(t, tenantTable([]client.Tenant{t}), "")
		}),
	})
	f := cmd.Flags()
	f.Int64Var(&q.RequestsPerSecond, "requests-per-second", 0, "limit of the whole cluster, where each item of a batch counts; 0 = unlimited")
	f.Int64Var(&q.Agents, "agents", 0, "maximum number of agents used within a day")
	f.Var((*sizeValue)(&q.KVBytes), "kv-bytes", "maximum size of keys and values in the store, such as 64MiB")
	f.Int64Var(&q.Holds, "holds", 0, "maximum number of open reservations")
	f.Int64Var(&q.Watchers, "watchers", 0, "maximum number of open change streams per node")
	f.Int64Var(&q.MergeShare, "merge-share", 0, "maximum number of changed buckets and keys per second and node")
	return cmd
}

func (c *cli) tenantDeleteCommand() *cobra.Command {
	return c.actionCommand(action{
		use: "delete NAME", short: "Delete the quotas of a tenant; revoke its keys first", member: "tenant", done: "deleted",
		note: `only the quotas are deleted. The tenant's values, policies, pools, prices, agents, bills and audit log stay,
and a later key for this name can read them. So never give the name to somebody else. To remove what can be
removed, make a key with clawd key create --role tenant-admin --tenant NAME, and use it for clawd kv del --prefix,
clawd agents delete, clawd policy delete and clawd pool delete. Bills and the audit log end only with their age.`,
		do: func(cl *client.Client) func(context.Context, string) error { return cl.Tenants.Delete },
	})
}
