// Package clusters shows how a service divides its customers among several clusters of clawd.
package clusters

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
)

// Customer is a record in the database of the service.
type Customer struct {
	Agent string
	// Cluster is chosen when the customer signs up, and never changes. A hash of the name would move
	// customers when a cluster is added, and give them a second budget.
	Cluster string
}

// Clusters has one client for each cluster, by its name.
type Clusters map[string]*client.Client

// Meter reserves tokens for some work of a customer, does the work if that is allowed, and bills it.
func (all Clusters) Meter(ctx context.Context, c Customer, tokens int64, work func() wire.HoldUsage) (allowed bool, err error) {
	home, known := all[c.Cluster]
	if !known { // any other cluster would accept the call, with an unused budget
		return false, fmt.Errorf("%s belongs to the unknown cluster %q", c.Agent, c.Cluster)
	}
	held, err := home.Holds.Create(ctx, c.Agent, client.HoldRequest{Tokens: &tokens})
	if err != nil || !held.Allowed {
		return false, err
	}
	usage := work()
	_, err = home.Holds.SettleWith(context.WithoutCancel(ctx), held.ID, client.Settlement{Usage: &usage})
	return true, err
}

// Bills returns this month's statement of all customers. Each customer is in one cluster's statement.
func (all Clusters) Bills(ctx context.Context) (items []wire.StatementItem, err error) {
	for name, cluster := range all {
		statement, err := cluster.Usage.WholeTenant(ctx, client.StatementOptions{})
		if err != nil {
			return nil, fmt.Errorf("cluster %s: %w", name, err)
		}
		items = append(items, statement.Items...)
	}
	return items, nil
}
