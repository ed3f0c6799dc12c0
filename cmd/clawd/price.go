package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/literal"
	"github.com/openclaw/clawd/rating"
)

func (c *cli) priceCommand() *cobra.Command {
	return c.group(&cobra.Command{
		Use:     "price",
		Aliases: []string{"prices"},
		Short:   "Manage the prices of models",
		Long: `Prices determine the cost of usage events. A version takes effect at --from and
cannot be changed afterwards: publish a new version instead. MODEL can be a glob
pattern such as "gpt-4*". An exact name takes precedence over patterns, and a
pattern with a longer prefix over a shorter one.`,
	}, c.priceSetCommand(), c.priceCorrectCommand(), c.priceApplyCommand(), c.priceListCommand(), c.priceDeleteCommand())
}

// priceFlags are the flags for the amounts of a price.
var priceFlags = []string{"input-per-million", "output-per-million", "cached-input-per-million", "reasoning-per-million", "per-request"}

func (c *cli) priceSetCommand() *cobra.Command {
	var p struct{ currency, input, output, cached, reasoning, request, from string }
	cmd := c.nodeCommand(&cobra.Command{
		Use:     "set MODEL --input-per-million 2.50 --output-per-million 10",
		Short:   "Publish a new version of a price",
		Example: `  clawd price set 'gpt-4*' --input-per-million 2.50 --output-per-million 10`,
		Args:    cobra.ExactArgs(1),
	})
	cmd.RunE = c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
		if !slices.ContainsFunc(priceFlags, cmd.Flags().Changed) {
			return withHint(usagef("no price is given: a version cannot be withdrawn once it is in effect"),
				"give at least one amount, such as --input-per-million 2.50; for a free model, give --per-request 0")
		}
		price := client.Price{Model: args[0], Currency: strings.ToUpper(p.currency)}
		for _, f := range []struct {
			flag, text string
			set        func(client.Money)
		}{
			{"input-per-million", p.input, func(m client.Money) { price.InputPerMillion = m }},
			{"output-per-million", p.output, func(m client.Money) { price.OutputPerMillion = m }},
			{"cached-input-per-million", p.cached, func(m client.Money) { price.CachedInputPerMillion = &m }},
			{"reasoning-per-million", p.reasoning, func(m client.Money) { price.ReasoningPerMillion = &m }},
			{"per-request", p.request, func(m client.Money) { price.PerRequest = m }},
		} {
			if f.text == "" {
				continue
			}
			m, err := parseMoney(f.text)
			if err != nil {
				return usagef("--%s: %w", f.flag, err)
			}
			f.set(m)
		}
		if p.from != "" {
			t, err := literal.Instant(p.from)
			if err != nil {
				return usagef("--from is %q: %w", p.from, err)
			}
			price.EffectiveFrom = rating.UnixMS(t.UnixMilli())
		}
		stored, err := cl.Prices.Put(ctx, price)
		if err != nil {
			return err
		}
		return c.showPage(stored, priceTable([]client.Price{stored}), "")
	})
	f := cmd.Flags()
	f.StringVar(&p.currency, "currency", "USD", "currency code; a tenant has one currency")
	f.StringVar(&p.input, "input-per-million", "", "price per million input tokens")
	f.StringVar(&p.output, "output-per-million", "", "price per million output tokens")
	f.StringVar(&p.cached, "cached-input-per-million", "", "price per million cached input tokens (default: the input price)")
	f.StringVar(&p.reasoning, "reasoning-per-million", "", "price per million reasoning tokens (default: the output price)")
	f.StringVar(&p.request, "per-request", "", "price per request")
	f.StringVar(&p.from, "from", "", "time at which the price takes effect, RFC 3339 (default: now)")
	return cmd
}

func (c *cli) priceListCommand() *cobra.Command {
	return listCommand(c, "List the versions of prices",
		func(cl *client.Client) func(context.Context, client.ListOptions) (client.PriceList, error) {
			return cl.Prices.List
		},
		func(l client.PriceList) (*table, string) { return priceTable(l.Prices), l.Next })
}

func (c *cli) priceDeleteCommand() *cobra.Command {
	return c.actionCommand(action{
		use: "delete MODEL", short: "Withdraw the price versions that are not in effect yet", member: "model", done: "withdrawn",
		do: func(cl *client.Client) func(context.Context, string) error { return cl.Prices.Delete },
	})
}

func priceTable(prices []client.Price) *table {
	t := newTable("model", "from", "currency", "input", "cached", "output", "reasoning", "request")
	for i := range prices {
		p := &prices[i]
		t.add(
			text(p.Model), text(timeText(int64(p.EffectiveFrom))), text(p.Currency),
			num(metered(&p.InputPerMillion, p.Tiers.Input)), num(metered(p.CachedInputPerMillion, p.Tiers.CachedInput)),
			num(metered(&p.OutputPerMillion, p.Tiers.Output)), num(metered(p.ReasoningPerMillion, p.Tiers.Reasoning)),
			num(metered(&p.PerRequest, p.Tiers.Requests)),
		)
	}
	return t
}

// metered formats a price; "-" means that the general price applies.
func metered(flat *client.Money, tiers []rating.Tier) string {
	switch {
	case len(tiers) > 0:
		return fmt.Sprintf("%d tiers", len(tiers))
	case flat == nil:
		return "-"
	}
	return flat.String()
}

func timeText(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
