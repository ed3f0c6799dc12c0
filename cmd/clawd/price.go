package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/literal"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/rating/catalog"
)

func (c *cli) priceCommand() *cobra.Command {
	return c.group(&cobra.Command{
		Use:     "price",
		Aliases: []string{"prices"},
		Short:   "Manage the prices of models",
		Long: `Prices determine the cost of usage events. A version takes effect at --from. To
change a price, publish a new version; to repair a mistake, correct it. MODEL can be
a glob pattern such as "gpt-4*". An exact name takes precedence over patterns, and a
pattern with a longer prefix over a shorter one.

clawd includes the list prices of public providers. They apply under a limit of
money, or to all usage after 'clawd price include'. Your prices take precedence.`,
	}, c.priceSetCommand(), c.priceCorrectCommand(), c.priceApplyCommand(), c.priceListCommand(), c.priceDeleteCommand(),
		c.priceIncludeCommand())
}

// priceFlags are the flags for the amounts of a price.
var priceFlags = []string{"input-per-million", "output-per-million", "cached-input-per-million", "reasoning-per-million", "per-request"}

func (c *cli) priceSetCommand() *cobra.Command {
	var p struct{ currency, input, output, cached, reasoning, request, from string }
	var contextWindow, maxOutput uint64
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
		price.ContextWindow, price.MaxOutputTokens = contextWindow, maxOutput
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
	f.Uint64Var(&contextWindow, "context-window", 0, "most input tokens of a call, for strict limits (default: the included value)")
	f.Uint64Var(&maxOutput, "max-output-tokens", 0, "most output tokens of a call, for strict limits (default: the included value)")
	return cmd
}

func (c *cli) priceListCommand() *cobra.Command {
	var p paging
	var included, notice bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "list [PREFIX]",
		Short: "List the versions of prices",
		Long: `List the prices of the tenant: yours, and the included ones that usage has needed.
With --included, list the prices in this binary instead. Its argument is a model, or
the beginning of PROVIDER/MODEL.

The included prices come from LiteLLM and genai-prices; --notice prints their licence.`,
		Example: `  clawd price list
  clawd price list --included gpt-4o
  clawd price list --included anthropic/`,
		Args: cobra.MaximumNArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) (err error) {
			if notice {
				c.printf("%s", strings.TrimSpace(catalog.Notice))
				return nil
			}
			var list client.PriceList
			if included {
				list = includedPrices(p.options(args))
			} else if list, err = cl.Prices.List(ctx, p.options(args)); err != nil {
				return err
			}
			if err := c.showPage(list, priceTable(list.Prices), list.Next); err != nil || c.format == formatJSON {
				return err
			}
			t := catalog.Included
			fmt.Fprintf(c.stderr, "included: %d models from %s, as of %s", t.Len(), t.Sources(), t.Date().Format(time.DateOnly))
			if !included {
				fmt.Fprint(c.stderr, "; list them with --included")
			}
			fmt.Fprintln(c.stderr)
			return nil
		}),
	})
	p.flags(cmd)
	cmd.Flags().BoolVar(&included, "included", false, "list the prices that this binary includes; needs no node")
	cmd.Flags().BoolVar(&notice, "notice", false, "print the credits and the licence of the included prices")
	return cmd
}

// includedPrices returns a page of the catalog: the model with exactly this name, or else those with the prefix.
func includedPrices(o client.ListOptions) client.PriceList {
	list := client.PriceList{Prices: []client.Price{}}
	add := func(l rating.Listing) {
		start := len(list.Prices)
		for _, p := range l.Prices {
			p.Model = l.Name + p.Model
			list.Prices = append(list.Prices, p)
		}
		slices.SortStableFunc(list.Prices[start:], func(a, b client.Price) int { return strings.Compare(a.Model, b.Model) })
	}
	if l, ok := catalog.Included.Find("", o.Prefix); ok {
		add(l)
		return list
	}
	models, last := 0, ""
	for l := range catalog.Included.All() {
		if l.Name <= o.After || !strings.HasPrefix(l.Name, o.Prefix) {
			continue
		}
		if models == max(o.Limit, 1) {
			list.Next = last
			break
		}
		add(l)
		models, last = models+1, l.Name
	}
	return list
}

func (c *cli) priceIncludeCommand() *cobra.Command {
	var off bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "include",
		Short: "Apply the included prices to all usage of the tenant",
		Long: `Apply the included prices to all new usage whose model has no price of yours. Without
this command, they apply only under a limit of money. They are in US dollars, and the
first price fixes the currency of a tenant.`,
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			have, err := cl.Prices.List(ctx, client.ListOptions{Limit: 1})
			if err != nil {
				return err
			}
			if !off && len(have.Prices) > 0 && have.Prices[0].Currency != catalog.Currency {
				err := fmt.Errorf("the included prices are in %s, and the tenant's are in %s", catalog.Currency, have.Prices[0].Currency)
				return withHint(err, "publish prices in your currency with clawd price apply")
			}
			if err := cl.Usage.SetIncludedPrices(ctx, !off); err != nil {
				return err
			}
			result := map[string]bool{"included_prices": !off}
			if off {
				return c.showResult(result, "included prices are published only under limits of money; those that are published stay")
			}
			return c.showResult(result, "included prices apply to all new usage")
		}),
	})
	cmd.Flags().BoolVar(&off, "off", false, "apply them only under limits of money again")
	return cmd
}

func (c *cli) priceDeleteCommand() *cobra.Command {
	return c.actionCommand(action{
		use: "delete MODEL", short: "Withdraw the price versions that are not in effect yet", member: "model", done: "withdrawn",
		do: func(cl *client.Client) func(context.Context, string) error { return cl.Prices.Delete },
	})
}

func priceTable(prices []client.Price) *table {
	columns := []string{"model", "from", "currency", "input", "cached", "output", "reasoning", "request", "source"}
	if !slices.ContainsFunc(prices, client.Price.Included) {
		columns = columns[:len(columns)-1]
	}
	t := newTable(columns...)
	for i := range prices {
		p := &prices[i]
		t.add([]cell{
			text(p.Model), text(timeText(int64(p.EffectiveFrom))), text(p.Currency),
			num(metered(&p.InputPerMillion, p.Tiers.Input)), num(metered(p.CachedInputPerMillion, p.Tiers.CachedInput)),
			num(metered(&p.OutputPerMillion, p.Tiers.Output)), num(metered(p.ReasoningPerMillion, p.Tiers.Reasoning)),
			num(metered(&p.PerRequest, p.Tiers.Requests)), text(cmp.Or(p.Source, "operator")),
		}[:len(columns)]...)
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
