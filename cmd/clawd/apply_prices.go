package main

import (
	"context"
	"fmt"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/importers"
)

// planFiledPrices returns the changes of planPriceFile, in the order that it requires.
func (c *cli) planFiledPrices(ctx context.Context, cl *client.Client, prices []importers.FiledPrice, prune bool) (changes []change, err error) {
	file := &importers.PriceFile{Prices: prices}
	if err := file.CheckRepeats(); err != nil {
		return nil, usageError{err}
	}
	stored, err := storedPrices(ctx, cl)
	if err != nil {
		return nil, err
	}
	plan, err := planPriceFile(stored, file.Prices, prune, time.Now())
	if err != nil {
		return nil, err
	}
	if len(plan.stay) > 0 {
		fmt.Fprintf(c.stderr, "note: the files lack %s in effect, which cannot be withdrawn, such as that of %s\n",
			counted(len(plan.stay), "price"), printable(plan.stay[0]))
	}
	for i, p := range plan.withdraw {
		repeated := i > 0 && plan.withdraw[i-1].Model == p.Model // one call withdraws all future versions of a model
		changes = append(changes, change{kind: "price", name: p.Model, before: p, early: true, do: func(ctx context.Context) error {
			if repeated {
				return nil
			}
			return cl.Prices.Delete(ctx, p.Model)
		}})
	}
	versions := make(map[string]int)
	for _, d := range plan.publish {
		d.Corrections = nil
		ch := change{kind: "price", name: d.Model, after: d.Price, stage: 2*versions[d.Model] + d.stage(), do: func(ctx context.Context) error {
			_, err := cl.Prices.Put(ctx, d.Stated())
			return err
		}}
		versions[d.Model]++
		if d.before != nil {
			before := *d.before
			before.Corrections = nil
			if d.EffectiveFrom == 0 {
				before.EffectiveFrom = 0
			}
			ch.before = before
		}
		changes = append(changes, ch)
	}
	return changes, nil
}
