package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/literal"
)

func (c *cli) holdCommand() *cobra.Command {
	return c.group(&cobra.Command{
		Use:     "hold",
		Aliases: []string{"holds"},
		Short:   "Reserve tokens before a call, and settle the actual usage after it",
		Long: `Reserve tokens before a call, when its usage is not known yet. Settling the
reservation returns unused tokens and charges additional ones. Any node can
settle it. A reservation that is not settled expires; the policy determines
whether its tokens then count as used.`,
	}, c.holdCreateCommand(), c.holdSettleCommand(), c.holdCancelCommand(), c.holdShowCommand(), c.holdListCommand())
}

func (c *cli) holdCreateCommand() *cobra.Command {
	var q tokenArgs
	var in client.HoldRequest
	var ttl time.Duration
	var money string
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "create AGENT [TOKENS]",
		Short: "Open a reservation for an agent; exit code 3 if denied",
		Example: `  clawd hold create agent-42 4000
  clawd hold create agent-42 4000 --money 0.10
  clawd hold create agent-42 --model gpt-4o --input-tokens 1200 --max-tokens 4096`,
		Args: cobra.RangeArgs(1, 2),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			agent, tokens, err := q.parse(args, 0)
			if err != nil {
				return err
			}
			if in.Amounts, err = moneyAmounts(money); err != nil {
				return err
			}
			if err := setTokens(&in, tokens); err != nil {
				return err
			}
			in.TTLSeconds = client.HoldTTL(ttl)
			if p, given := q.inlinePolicy(); given {
				in.Policy = &p
			}
			d, err := cl.Holds.CreateWithin(q.withKey(ctx), agent, q.wait, in)
			if err != nil {
				return err
			}
			return c.showHoldDecision(&d)
		}),
	})
	q.flags(cmd)
	q.policyFlag(cmd)
	q.onceFlag(cmd)
	q.waitFlag(cmd)
	f := cmd.Flags()
	f.StringVar(&in.Model, "model", "", "estimate the tokens from earlier calls of this model; needs --max-tokens")
	f.Int64Var(&in.InputTokens, "input-tokens", 0, "for the estimate: tokens of the prompt")
	f.Int64Var(&in.MaxTokens, "max-tokens", 0, "for the estimate: maximum tokens of the answer")
	f.StringVar(&money, "money", "", "maximum cost of the call, for limits on money; settling corrects it")
	f.StringVar(&in.Session, "session", "", "session of the agent, for limits per session")
	f.DurationVar(&ttl, "ttl", 5*time.Minute, "time until the reservation expires, 1s to 24h")
	f.StringVar(&in.OnExpiry, "on-expiry", "",
		"estimate: the tokens of an expired reservation count as used; cancel: they are returned (default: by the policy)")
	return cmd
}

// moneyAmounts returns the amounts of a call with the value of --money, or nil without that flag.
func moneyAmounts(money string) (*client.Amounts, error) {
	if money == "" {
		return nil, nil
	}
	m, err := parseMoney(money)
	if err != nil || m <= 0 {
		return nil, usagef("--money must be an amount such as 0.10")
	}
	return client.AmountOf(m), nil
}

// setTokens sets the number of tokens to hold, or requests an estimate.
func setTokens(in *client.HoldRequest, tokens int64) error {
	estimated := in.Model != "" || in.MaxTokens != 0 || in.InputTokens != 0
	switch {
	case tokens > 0 && estimated:
		return usagef("pass either TOKENS, or --model, --input-tokens and --max-tokens to estimate them")
	case tokens > 0:
		in.Tokens = &tokens
	case !estimated && in.Amounts != nil: // money alone
	case in.Model == "" || in.MaxTokens < 1:
		return usagef("want TOKENS, or --model and --max-tokens to estimate them")
	default:
		in.Estimate = client.EstimateAuto
	}
	return nil
}

func (c *cli) showHoldDecision(d *client.HoldDecision) error {
	if !d.Allowed {
		if d.Detail != "" && !d.Cause.Passing() {
			fmt.Fprintln(c.stderr, printable(d.Detail))
		}
		return c.showDecision(d.Decision)
	}
	return c.show(d, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "%s  %s  %s, %s left, until %s\n%s\n", c.coloured("held", green), printable(d.Agent),
			tokens(d.Tokens), d.LeftText(), timeText(int64(d.ExpiresAt)), d.ID)
		return err
	})
}

func (c *cli) holdSettleCommand() *cobra.Command {
	var partial bool
	var ttl time.Duration
	var money string
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "settle ID [TOKENS]",
		Short: "Report the total usage of a call and close its reservation",
		Example: `  clawd hold settle 06h0ahkk4cpxhfq1gr6y7pr000002 812
  clawd hold settle 06h0ahkk4cpxhfq1gr6y7pr000002 812 --money 0.0325
  clawd hold settle 06h0ahkk4cpxhfq1gr6y7pr000002 300 --partial`,
		Args: cobra.RangeArgs(1, 2),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			final := !partial
			s, err := parseSettlement(args[1:], money)
			if err != nil {
				return err
			}
			s.Final = &final
			if ttl > 0 {
				s.TTLSeconds = client.HoldTTL(ttl)
			}
			h, err := cl.Holds.SettleWith(ctx, args[0], s)
			if err != nil {
				return err
			}
			return c.showPage(h, holdTable([]client.Hold{h.Hold}), "")
		}),
	})
	cmd.Flags().StringVar(&money, "money", "", "total cost of the call, for limits on money (default: the held amount)")
	cmd.Flags().BoolVar(&partial, "partial", false, "report the usage so far and keep the reservation open")
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "keep the reservation open for at least this time from now")
	return cmd
}

// parseSettlement reads the actual usage.
func parseSettlement(args []string, money string) (s client.Settlement, err error) {
	if len(args) == 0 && money == "" {
		return s, usagef("want TOKENS, --money, or both")
	}
	if len(args) > 0 {
		used, err := literal.Whole(args[0])
		if err != nil || used < 0 {
			return s, usagef("%q is not a whole number of tokens", args[0])
		}
		s.Tokens = &used
	}
	if money != "" {
		m, err := parseMoney(money)
		if err != nil || m < 0 {
			return s, usagef("--money must be an amount such as 0.0325")
		}
		s.Amounts = &client.SettleAmounts{Money: &m}
	}
	return s, nil
}

func (c *cli) holdCancelCommand() *cobra.Command {
	return c.nodeCommand(&cobra.Command{
		Use:   "cancel ID",
		Short: "Close a reservation and return its unused tokens",
		Args:  cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			h, err := cl.Holds.Cancel(ctx, args[0])
			if err != nil {
				return err
			}
			return c.showPage(h, holdTable([]client.Hold{h}), "")
		}),
	})
}

func (c *cli) holdShowCommand() *cobra.Command {
	return c.nodeCommand(&cobra.Command{
		Use:   "show ID",
		Short: "Show an open or recently closed reservation",
		Args:  cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			h, err := cl.Holds.Get(ctx, args[0])
			if err != nil {
				return err
			}
			return c.showPage(h, holdTable([]client.Hold{h}), "")
		}),
	})
}

func (c *cli) holdListCommand() *cobra.Command {
	var o client.ListOptions
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "list AGENT",
		Short: "List the open reservations of an agent",
		Args:  cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			l, err := cl.Holds.List(ctx, args[0], o)
			if err != nil {
				return err
			}
			return c.showPage(l, holdTable(l.Holds), l.Next)
		}),
	})
	cmd.Flags().StringVar(&o.After, "after", "", "list only reservations after this ID, to continue a listing")
	cmd.Flags().IntVar(&o.Limit, "limit", 1000, "maximum number of reservations, up to 1000")
	return cmd
}

func holdTable(holds []client.Hold) *table {
	columns := []string{"id", "agent", "state", "held", "used", "charged", "returned", "overrun", "expires"}
	money := slices.ContainsFunc(holds, func(h client.Hold) bool { return h.Money != nil })
	if money {
		columns = append(columns, "money")
	}
	t := newTable(columns...)
	for i := range holds {
		h := &holds[i]
		state := h.State
		if h.Late {
			state += ", late"
		}
		cells := []cell{
			text(h.ID), text(h.Agent), text(state), num(itoa(h.Tokens)), num(itoa(h.Used)), num(itoa(h.Charged)),
			num(itoa(h.Returned)), num(itoa(h.Overrun)), text(timeText(int64(h.ExpiresAt))),
		}
		if money {
			spent := "-"
			if m := h.Money; m != nil {
				spent = m.Charged.String() + " of " + m.Held.String()
			}
			cells = append(cells, num(spent))
		}
		t.add(cells...)
	}
	return t
}
