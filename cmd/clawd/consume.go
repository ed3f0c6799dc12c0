package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/literal"
)

// tokenArgs are the arguments AGENT [TOKENS] and the related flags.
type tokenArgs struct {
	tokens         int64
	tokensGiven    func() bool // whether --tokens is set, even to 0
	policy         policyValue
	idempotencyKey string
	wait           time.Duration
}

func (q *tokenArgs) flags(cmd *cobra.Command) {
	q.tokensGiven = func() bool { return cmd.Flags().Changed("tokens") }
	cmd.Flags().Int64VarP(&q.tokens, "tokens", "n", 0, "number of tokens (or pass it as the second argument)")
}

func (q *tokenArgs) policyFlag(cmd *cobra.Command) {
	cmd.Flags().Var(&q.policy, "policy", "limit to apply beside any stored policy, such as 100/1m or 5/1h,algorithm=sliding-window,name=export")
}

// onceFlag adds the idempotency key, for calls that a script may repeat.
func (q *tokenArgs) onceFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&q.idempotencyKey, "idempotency-key", "", "repeated commands with the same key take effect only once within a day")
}

func (q *tokenArgs) waitFlag(cmd *cobra.Command) {
	cmd.Flags().DurationVar(&q.wait, "wait", 0, "time to wait until the tokens are available, at most 1m")
}

// withKey adds the idempotency key to ctx, if there is one.
func (q *tokenArgs) withKey(ctx context.Context) context.Context {
	if q.idempotencyKey == "" {
		return ctx
	}
	return client.WithIdempotencyKey(ctx, q.idempotencyKey)
}

// parse returns the agent and the number of tokens, or fallback if there is none.
func (q *tokenArgs) parse(args []string, fallback int64) (agent string, tokens int64, err error) {
	switch {
	case len(args) > 1 && q.tokensGiven():
		return "", 0, usagef("the number of tokens is given twice: %s and --tokens %d", args[1], q.tokens)
	case len(args) > 1:
		tokens, err = literal.Whole(args[1])
		if err != nil {
			return "", 0, usagef("TOKENS is %q: %w", args[1], err)
		}
	case q.tokensGiven():
		tokens = q.tokens
	default:
		return args[0], fallback, nil
	}
	if tokens < 1 {
		return "", 0, usagef("%d tokens: want at least 1", tokens)
	}
	return args[0], tokens, nil
}

func (q *tokenArgs) inlinePolicy() (p client.InlinePolicy, given bool) {
	if q.policy.policy.Capacity == 0 {
		return p, false
	}
	return client.InlinePolicy{
		Capacity:        q.policy.policy.Capacity,
		RefillRate:      q.policy.policy.RefillRate,
		IntervalSeconds: q.policy.policy.IntervalSeconds,
		Algorithm:       q.policy.policy.Algorithm,
		Name:            q.policy.policy.Name,
	}, true
}

func (c *cli) consumeCommand() *cobra.Command {
	var classes client.TokenClasses
	var money string
	var q tokenArgs
	var model, session string
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "consume AGENT [TOKENS]",
		Short: "Take tokens from an agent's limits; exit code 3 if denied",
		Example: `  clawd consume agent-42
  clawd consume agent-42 --tokens 250 --wait 30s
  clawd consume agent-42 1200 --money 0.03
  clawd consume agent-42 5 --policy 100/1m -o json`,
		Args: cobra.RangeArgs(1, 2),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			agent, tokens, err := q.parse(args, max(classes.InputTokens+classes.OutputTokens, 1))
			if err != nil {
				return err
			}
			ctx = q.withKey(ctx)
			in := client.ConsumeRequest{Tokens: &tokens, Model: model, Session: session}
			if p, given := q.inlinePolicy(); given {
				in.Policy = &p
			}
			if in.Amounts, err = moneyAmounts(money); err != nil {
				return err
			}
			if classes != (client.TokenClasses{}) {
				in.Amounts = cmp.Or(in.Amounts, &client.Amounts{})
				in.Amounts.TokenClasses = classes
			}
			d, err := cl.Agents.ConsumeWithin(ctx, agent, q.wait, in)
			if err != nil {
				return err
			}
			return c.showDecision(d)
		}),
	})
	q.flags(cmd)
	q.policyFlag(cmd)
	q.onceFlag(cmd)
	q.waitFlag(cmd)
	cmd.Flags().StringVar(&money, "money", "", "cost of the call, for limits on money")
	cmd.Flags().StringVar(&model, "model", "", "model of the call, for limits for certain models")
	cmd.Flags().StringVar(&session, "session", "", "session of the agent, for limits per session")
	cmd.Flags().Int64Var(&classes.InputTokens, "input-tokens", 0, "input tokens of the call, for limits by token class")
	cmd.Flags().Int64Var(&classes.CachedInputTokens, "cached-input-tokens", 0, "input tokens that were cached")
	cmd.Flags().Int64Var(&classes.OutputTokens, "output-tokens", 0, "output tokens of the call")
	return cmd
}

func (c *cli) showDecision(d client.Decision) error {
	err := c.show(d, func(w io.Writer) error {
		verdict, wait := c.coloured("allowed", green), ""
		if !d.Allowed {
			verdict = c.coloured("denied", red)
			wait = ", retry in " + durationText(d.RetryAfterMS)
		}
		if why := d.LackOfRights(); why != "" {
			wait += "; " + printable(why)
		}
		if d.Reason != "" {
			_, err := fmt.Fprintf(w, "%s  %s  stopped: %s\n", verdict, printable(d.Agent), printable(d.Reason))
			return err
		}
		_, err := fmt.Fprintf(w, "%s  %s  %s, %s left%s\n",
			verdict, printable(d.Agent), tokens(d.Tokens), d.LeftText(), wait)
		return err
	})
	if err == nil && !d.Allowed {
		return silentError{exitDenied}
	}
	return err
}

func (c *cli) peekCommand() *cobra.Command {
	var q tokenArgs
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "peek AGENT [TOKENS]",
		Short: "Show the state of an agent; with TOKENS, check if they would pass",
		Example: `  clawd peek agent-42
  clawd peek agent-42 250`,
		Args: cobra.RangeArgs(1, 2),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			agent, tokens, err := q.parse(args, 0)
			if err != nil {
				return err
			}
			var a client.Agent
			if tokens > 0 {
				a, err = cl.Agents.Peek(ctx, agent, tokens)
			} else {
				a, err = cl.Agents.Get(ctx, agent)
			}
			if err != nil {
				return err
			}
			if err := c.show(a, func(io.Writer) error { return c.explainAgent(a, tokens) }); err != nil {
				return err
			}
			if a.WouldAllow != nil && !*a.WouldAllow {
				return silentError{exitDenied}
			}
			return nil
		}),
	})
	q.flags(cmd)
	return cmd
}

// explainAgent prints the state that determines an agent's decisions.
func (c *cli) explainAgent(a client.Agent, asked int64) error {
	if len(a.Team) > 0 {
		if err := c.showTable(budgetTable(a.Team)); err != nil || asked == 0 && a.Consumed == 0 {
			return err
		}
		c.printf("\nA single agent with the name of this team:")
	}
	switch {
	case a.WouldAllow == nil:
	case *a.WouldAllow:
		c.printf("%s would be %s", tokens(asked), c.coloured("allowed", green))
	case len(a.Limits) == 0 && asked > a.Limit:
		c.printf("%s would be %s, always: the bucket holds %d at most", tokens(asked), c.coloured("denied", red), a.Limit)
	default:
		c.printf("%s would be %s, retry in %s", tokens(asked), c.coloured("denied", red), durationText(a.RetryAfterMS))
	}
	policy := policyValue{a.Policy}
	source := a.PolicySource
	if a.Assigned {
		source = "assigned"
	}
	level, limit := a.Texts(a.Level, a.Limit)
	facts := []struct{ name, value string }{
		{"agent", printable(a.Agent)},
		{"policy", fmt.Sprintf("%s (%s, %s)", printable(cmp.Or(a.Policy.Name, "-")), policy.String(), source)},
		{"level", level + " of " + limit},
		{"full in", durationText(a.ResetMS)},
		{"refill", fmt.Sprintf("%.6g tokens/s (%s)", a.Refill.TokensPerSecond, a.Refill.Source)},
		{"consumed", fmt.Sprintf("%d, refunded %d (lifetime)", a.Consumed, a.Refunded)},
		{"overshoot", fmt.Sprintf("an estimated %d unreported tokens, view is %s old", a.OvershootBound, durationText(a.StalenessMS))},
	}
	for _, f := range facts {
		if refills := a.Refill.TokensPerSecond > 0; refills || f.name != "refill" && f.name != "overshoot" {
			c.printf("%-10s %s", f.name, f.value)
		}
	}
	if len(a.Limits) > 0 {
		c.printf("")
		if err := c.showTable(limitTable(a.Limits)); err != nil {
			return err
		}
	}
	if a.Broken != "" {
		c.printf("broken     %s", printable(a.Broken))
	}
	if len(a.Origins) == 0 {
		return nil
	}
	c.printf("")
	return c.showTable(originTable(a.Origins))
}

// limitTable shows the state of each limit of a policy with several limits.
func limitTable(limits []client.LimitState) *table {
	t := newTable("limit", "of", "unit", "left", "size", "full in", "")
	for i := range limits {
		l := &limits[i]
		note := ""
		if !l.WouldAllow {
			note = "denies"
		}
		left := l.Remaining.String()
		size := l.Limit.String()
		full := durationText(l.ResetMS)
		if l.Currency != "" {
			left, size = l.Unit.Text(l.Unit.Amount(l.Remaining), l.Currency), l.Unit.Text(l.Unit.Amount(l.Limit), l.Currency)
		}
		if l.Period == wire.PeriodNone {
			full = "prepaid"
		} else if l.Period == wire.PeriodRun {
			full = "per run"
		}
		t.add(text(l.Policy+"/"+l.Name), text(l.Scope), text(l.Unit.String()), num(left), num(size), num(full), text(note))
	}
	return t
}

func (c *cli) refundCommand() *cobra.Command {
	var q tokenArgs
	var requests int64
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "refund AGENT TOKENS",
		Short: "Return tokens to an agent, at most as many as it consumed",
		Example: `  clawd refund agent-42 250
  clawd refund agent-42 1 --requests 1`,
		Args: cobra.RangeArgs(1, 2),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			agent, tokens, err := q.parse(args, 0)
			if err != nil {
				return err
			}
			if tokens == 0 {
				return usagef("refund needs the number of tokens to return")
			}
			refund := client.RefundRequest{Tokens: tokens, Requests: requests}
			if p, given := q.inlinePolicy(); given {
				refund.Policy = &p
			}
			r, err := cl.Agents.RefundWith(q.withKey(ctx), agent, refund)
			if err != nil {
				return err
			}
			return c.show(r, func(w io.Writer) error {
				left, limit := r.Texts(r.Remaining, r.Limit)
				_, err := fmt.Fprintf(w, "refunded  %s  %d of %d tokens, %s of %s left\n", printable(r.Agent), r.Refunded, r.Tokens, left, limit)
				return err
			})
		}),
	})
	cmd.Flags().Int64Var(&requests, "requests", 0, "also return so many `calls` to the agent's limits of requests")
	q.flags(cmd)
	q.policyFlag(cmd)
	q.onceFlag(cmd)
	return cmd
}

func tokens(n int64) string {
	if n == 1 {
		return "1 token"
	}
	return itoa(n) + " tokens"
}
