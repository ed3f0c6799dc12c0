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
	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/rating"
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

The list prices of public providers are included. They apply under a limit of
money, or to all usage after 'clawd price include'. Your prices take precedence.`,
	}, c.priceSetCommand(), c.priceCorrectCommand(), c.priceApplyCommand(), c.priceListCommand(), c.priceDeleteCommand(),
		c.priceIncludeCommand(), c.priceUpdateCommand())
}

// priceFlags are the flags for the amounts of a price.
var priceFlags = []string{
	"input-per-million", "output-per-million", "cached-input-per-million", "reasoning-per-million", "per-request",
	"cache-write-per-million", "cache-write-1h-per-million", "per-search", "long-context",
}

// addPriceFlags defines priceFlags.
func addPriceFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.String("input-per-million", "", "price per million input tokens")
	f.String("output-per-million", "", "price per million output tokens")
	f.String("cached-input-per-million", "", "price per million cached input tokens; without one, the input price applies")
	f.String("reasoning-per-million", "", "price per million reasoning tokens; without one, the output price applies")
	f.String("per-request", "", "price per request")
	f.String("cache-write-per-million", "", "price per million tokens written to a cache; without one, the input price applies")
	f.String("cache-write-1h-per-million", "", "price per million tokens written to a cache for an hour")
	f.String("per-search", "", "price per web search")
	f.StringArray("long-context", nil, "prices per million for calls with a long input: above=200000,input=6,output=22.5, "+
		"with cached, reasoning, cache-write and cache-write-1h if the price has them; repeat it for more ranges")
}

// readPriceFlags sets the amounts of a price that the command line states.
func readPriceFlags(cmd *cobra.Command, p *client.Price) error {
	optional := map[string]**client.Money{
		"cached-input-per-million": &p.CachedInputPerMillion, "reasoning-per-million": &p.ReasoningPerMillion, "per-search": &p.PerSearch,
		"cache-write-per-million": &p.CacheWritePerMillion, "cache-write-1h-per-million": &p.CacheWriteHourPerMillion,
	}
	always := map[string]*client.Money{
		"input-per-million": &p.InputPerMillion, "output-per-million": &p.OutputPerMillion, "per-request": &p.PerRequest,
	}
	for _, flag := range priceFlags {
		if text, err := cmd.Flags().GetString(flag); err == nil && text != "" {
			if err := setAmount(flag, text, always, optional); err != nil {
				return usagef("--%s: %w", flag, err)
			}
		}
	}
	ranges, err := cmd.Flags().GetStringArray("long-context")
	if len(ranges) > 0 {
		p.LongContext = make([]rating.ContextPrice, len(ranges))
	}
	for i, text := range ranges {
		if err := readContextPrice(text, &p.LongContext[i]); err != nil {
			return usagef("--long-context: %w", err)
		}
	}
	return err
}

// readContextPrice reads a value of --long-context.
func readContextPrice(text string, c *rating.ContextPrice) error {
	always := map[string]*client.Money{"input": &c.InputPerMillion, "output": &c.OutputPerMillion}
	optional := map[string]**client.Money{
		"cached": &c.CachedInputPerMillion, "reasoning": &c.ReasoningPerMillion,
		"cache-write": &c.CacheWritePerMillion, "cache-write-1h": &c.CacheWriteHourPerMillion,
	}
	for member := range strings.SplitSeq(text, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(member), "=")
		if name != "above" {
			if err := setAmount(name, value, always, optional); err != nil {
				return err
			}
			continue
		}
		n, err := literal.Whole(value)
		if err != nil || n < 1 {
			return fmt.Errorf("above is %q: want a number of tokens, such as 200000", value)
		}
		c.Above = uint64(n)
	}
	return nil
}

func setAmount(name, text string, always map[string]*client.Money, optional map[string]**client.Money) error {
	m, err := parseMoney(text)
	switch {
	case always[name] != nil:
		*always[name] = m
	case optional[name] != nil:
		*optional[name] = &m
	default:
		return fmt.Errorf("%q is not known: write it as above=200000,input=6,output=22.5", name)
	}
	return err
}

func (c *cli) priceSetCommand() *cobra.Command {
	var p struct{ currency, from string }
	var contextWindow, maxOutput uint64
	var flags changeFlags
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "set MODEL --input-per-million 2.50 --output-per-million 10",
		Short: "Publish a new version of a price",
		Long: `Publish a new version of a price. If the model has an included price and you give
the amounts for input and output, the new price inherits the parts that you omit, in
the same proportion: cached tokens, cache writes, searches and long contexts.`,
		Example: `  clawd price set 'gpt-4*' --input-per-million 2.50 --output-per-million 10
  clawd price set sonnet --input-per-million 3 --output-per-million 15 --per-search 0.01 \
    --long-context above=200000,input=6,output=22.5`,
		Args: cobra.ExactArgs(1),
	})
	cmd.RunE = c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
		if !slices.ContainsFunc(priceFlags, cmd.Flags().Changed) {
			return withHint(usagef("no price is given: a version cannot be withdrawn once it is in effect"),
				"give at least one amount, such as --input-per-million 2.50; for a free model, give --per-request 0")
		}
		price := client.Price{Model: args[0], Currency: strings.ToUpper(p.currency)}
		price.ContextWindow, price.MaxOutputTokens = contextWindow, maxOutput
		if err := readPriceFlags(cmd, &price); err != nil {
			return err
		}
		if p.from != "" {
			t, err := literal.Instant(p.from)
			if err != nil {
				return usagef("--from is %q: %w", p.from, err)
			}
			price.EffectiveFrom = rating.UnixMS(t.UnixMilli())
		}
		return c.announced(ctx, cl, client.Change{Prices: []client.Price{price}}, flags, func() error {
			stored, err := cl.Prices.Put(ctx, price)
			if err != nil {
				return err
			}
			if len(stored.Inherited) > 0 {
				fmt.Fprintf(c.stderr, "in proportion to the included price, this one also has %s\n", strings.Join(stored.Inherited, ", "))
			}
			return c.showPage(stored, priceTable([]client.Price{stored}), "")
		})
	})
	f := cmd.Flags()
	flags.register(f)
	f.StringVar(&p.currency, "currency", "USD", "currency code; a tenant has one currency")
	addPriceFlags(cmd)
	f.StringVar(&p.from, "from", "",
		"time at which the price takes effect, RFC 3339 or a day; if it is past, usage without a price gets it (default: now)")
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
		Long: `Apply the included prices to all new usage whose model has no price of yours, and to
the usage of the last year that has no price. Without this command, they apply only
if some policy has a limit of money. They are in US dollars, and the first price fixes
the currency of a tenant.`,
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			have, err := cl.Prices.List(ctx, client.ListOptions{Limit: 1})
			if err != nil {
				return err
			}
			if !off && len(have.Prices) > 0 {
				if err := needIncludedCurrency(have.Prices[0].Currency); err != nil {
					return err
				}
			}
			if err := cl.Usage.SetIncludedPrices(ctx, !off); err != nil {
				return err
			}
			result := map[string]bool{"included_prices": !off}
			if off {
				return c.showResult(result, "included prices are published only under limits of money; those that are published stay")
			}
			models, err := priceRecordedUsage(ctx, cl)
			if err != nil {
				return withHint(fmt.Errorf("price the recorded usage: %w", err), "run the command again to continue")
			}
			if models > 0 {
				return c.showResult(result, "included prices apply to all new usage, and to the recorded usage of %s", counted(models, "model"))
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
	var rows []client.Price
	for i := range prices {
		rows = append(append(rows, prices[i]), prices[i].Parts()...)
	}
	for i := range rows {
		p := &rows[i]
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
