package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/openclaw/clawd/internal/cli/cost"
)

// diskWorkloads fill their disks with calls and bills, mostly with bills, and mostly with calls.
// The last two are reduced further, so that all are written within minutes.
var diskWorkloads = []struct {
	workload
	further int
}{
	{mainWorkload, 1},
	{workload{customers: 200_000, perSecond: 50, days: 400}, 10},
	{workload{customers: 20_000, perSecond: 2000, days: 400}, 20},
}

// compareDisks fails unless the estimate of clawd cost is 1 to 1.3 times the size of each store.
func (b *bench) compareDisks(ctx context.Context) (missed error) {
	b.head("Workload", "Scale", "GiB of compacted tables × scale", "`clawd cost`", "Ratio")
	for _, load := range diskWorkloads {
		scale := b.scale * load.further
		s, err := b.store(ctx, load.reduced(scale))
		if err != nil {
			return err
		}
		bill, err := cost.Estimate(cost.Load{MeteredCalls: load.perSecond, Agents: float64(load.customers), Zones: 1}, cost.ListPrices())
		if err != nil {
			return err
		}
		measured, predicted := float64(s.Bytes)*float64(scale)/(1<<30), bill.Calls.DiskGB
		b.row(load.workload, scale, fmt.Sprintf("%.1f", measured), fmt.Sprintf("%.1f", predicted), ratio(predicted, measured))
		if predicted < measured || predicted > 1.3*measured {
			missed = errors.Join(missed, fmt.Errorf("the estimate for %v is wrong", load.workload))
		}
	}
	return missed
}
