package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/literal"
)

// reasonFlag adds the reason of a correction, which statements show.
func reasonFlag(cmd *cobra.Command, reason *string) {
	cmd.Flags().StringVar(reason, "reason", "", "reason, which statements show")
	_ = cmd.MarkFlagRequired("reason")
}

func (c *cli) usageVoidCommand() *cobra.Command {
	var reason string
	cmd := c.nodeCommand(&cobra.Command{
		Use:     "void EVENT_ID --reason TEXT",
		Short:   "Make a usage event count nothing, in statements and budgets",
		Example: `  clawd usage void call-17 --reason "test run"`,
		Args:    cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			done, err := cl.Usage.Void(ctx, args[0], reason)
			return c.showCorrection(&done, err)
		}),
	})
	reasonFlag(cmd, &reason)
	return cmd
}

func (c *cli) usageAmendCommand() *cobra.Command {
	var reason string
	var q client.Quantities
	cmd := c.nodeCommand(&cobra.Command{
		Use:     "amend EVENT_ID --input-tokens N --output-tokens N --reason TEXT",
		Short:   "Replace the quantities of a usage event, in statements and budgets",
		Example: `  clawd usage amend call-17 --input-tokens 1200 --output-tokens 300 --reason "counted twice"`,
		Args:    cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			done, err := cl.Usage.Amend(ctx, args[0], q, reason)
			return c.showCorrection(&done, err)
		}),
	})
	f := cmd.Flags()
	f.Uint64Var(&q.InputTokens, "input-tokens", 0, "input tokens, including cached ones")
	f.Uint64Var(&q.CachedInputTokens, "cached-input-tokens", 0, "cached input tokens")
	f.Uint64Var(&q.OutputTokens, "output-tokens", 0, "output tokens, including reasoning")
	f.Uint64Var(&q.ReasoningTokens, "reasoning-tokens", 0, "reasoning tokens")
	f.Uint64Var(&q.CacheWriteTokens, "cache-write-tokens", 0, "input tokens written to a cache (default: those of the event)")
	f.Uint64Var(&q.CacheWriteHourTokens, "cache-write-1h-tokens", 0, "input tokens written to a cache for an hour")
	f.StringVar(&q.ServiceTier, "service-tier", "", "such as batch or priority (default: that of the event)")
	f.Uint64Var(&q.Requests, "requests", 1, "requests")
	cmd.MarkFlagsOneRequired("input-tokens", "output-tokens")
	reasonFlag(cmd, &reason)
	return cmd
}

func (c *cli) showCorrection(done *client.Correction, err error) error {
	if err != nil {
		return err
	}
	return c.show(done, func(w io.Writer) error {
		verb, cost := "amended", ""
		if done.Kind == "void" {
			verb = "voided"
		}
		if done.Original != nil {
			cost = fmt.Sprintf(": %s instead of %s", done.Amount, done.Original)
		}
		_, err := fmt.Fprintf(w, "%s  %s  %s of %s%s\n", verb, printable(done.EventID), printable(done.Model), printable(done.Agent), cost)
		return err
	})
}

func (c *cli) priceCorrectCommand() *cobra.Command {
	var reason, from string
	var flags changeFlags
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "correct MODEL --input-per-million 2.50 --reason TEXT",
		Short: "Correct a price from its beginning, and rate its usage again",
		Long: `Correct replaces amounts of a price that is or was in effect, from its beginning.
Statements and budgets of money follow on all nodes. Amounts that are not given
stay as they are.`,
		Example: `  clawd price correct 'gpt-4*' --input-per-million 2.50 --reason "typing error"`,
		Args:    cobra.ExactArgs(1),
	})
	cmd.RunE = c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
		at := time.Now()
		if from != "" {
			var err error
			if at, err = literal.Instant(from); err != nil {
				return usagef("--from is %q: %w", from, err)
			}
		}
		price, err := publishedPrice(ctx, cl, args[0], at)
		if err != nil {
			return err
		}
		if err := readPriceFlags(cmd, &price); err != nil {
			return err
		}
		price.Corrections = nil // the node has the history
		return c.announced(ctx, cl, client.Change{CorrectedPrices: []client.Price{price}}, flags, func() error {
			stored, err := cl.Prices.Correct(ctx, price, reason)
			if err != nil {
				return err
			}
			return c.showPage(stored, priceTable([]client.Price{stored}), "")
		})
	})
	f := cmd.Flags()
	flags.register(f)
	addPriceFlags(cmd)
	cmd.MarkFlagsOneRequired(priceFlags...)
	f.StringVar(&from, "from", "", "a time at which the price is in effect, RFC 3339 (default: now)")
	reasonFlag(cmd, &reason)
	return cmd
}

// publishedPrice returns the version of exactly this pattern that is in effect at a time.
func publishedPrice(ctx context.Context, cl *client.Client, model string, at time.Time) (found client.Price, err error) {
	list, err := cl.Prices.List(ctx, client.ListOptions{Prefix: model, Limit: 1})
	if err != nil {
		return found, err
	}
	for _, p := range list.Prices {
		if p.Model == model && int64(p.EffectiveFrom) <= at.UnixMilli() {
			found = p
		}
	}
	if found.Model == "" {
		return found, withHint(fmt.Errorf("no price of %q is in effect at this time", printable(model)),
			"clawd price list shows the patterns and times")
	}
	return found, nil
}
