package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/document"
)

func (c *cli) poolCommand() *cobra.Command {
	return c.group(&cobra.Command{
		Use:     "pool",
		Aliases: []string{"pools"},
		Short:   "Manage pools: downstream capacity that agents share",
		Long: `A pool is the capacity of a downstream service that many agents share. A pool
with an upstream queues all model calls to it, and finds the capacity itself.
Any other pool is a rate for the agents whose policies name it. In a policy,
"weight" and "guarantee" set the share of an agent or a team.`,
	}, c.poolGetCommand(), c.poolSetCommand(), c.poolApplyCommand(), c.poolListCommand(), c.poolDeleteCommand())
}

func (c *cli) poolGetCommand() *cobra.Command {
	var top int
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "get NAME",
		Short: "Show a pool and its state on one node",
		Args:  cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			p, err := cl.Pools.Get(ctx, args[0], cmp.Or(top, queuedAgents))
			if err != nil {
				return err
			}
			if top == 0 {
				p.Status.Top = nil
			}
			return c.show(p, func(w io.Writer) error {
				if p.Queue != nil {
					return c.writeQueue(w, &p)
				}
				if err := writePool(w, &p); err != nil || len(p.Status.Top) == 0 {
					return err
				}
				_, _ = fmt.Fprintln(w)
				return c.showTable(poolAgentTable(&p))
			})
		}),
	})
	cmd.Flags().IntVar(&top, "top", 0, "also list this many of its agents, highest forecast first")
	return cmd
}

func writePool(w io.Writer, p *client.PoolState) error {
	s := &p.Status
	model := fmt.Sprintf("trusted %.0f %%", 100*s.Forecast.Confidence)
	if s.Forecast.Fallback {
		model = "not used: " + strings.ReplaceAll(s.Forecast.Reason, "_", " ")
	}
	if w := s.Forecast.NetworkWeight; w > 0 {
		model += fmt.Sprintf(", %.0f %% of it the network's", 100*w)
	}
	feedback := "none so far"
	if s.Feedback.AgeMS != nil {
		feedback = fmt.Sprintf("%v ago, latency %.1f ms, queue %.1f ms, errors %.1f %%",
			(time.Duration(*s.Feedback.AgeMS) * time.Millisecond).Round(time.Millisecond),
			s.Feedback.LatencyMS, s.Feedback.QueueDelayMS, 100*s.Feedback.ErrorRate)
	}
	var b strings.Builder
	line := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "%-12s%s\n", name, fmt.Sprintf(format, args...))
	}
	line("name", "%s", printable(p.Name))
	line("capacity", "%s/s stated, %s/s estimated, %s/s agreed", stated(p.CapacityPerSecond), rate(s.Estimate), rate(s.Agreed))
	line("queue", "up to %d ms", maxDelay(p))
	line("part", "%s/s here, %.1f %% of the pool%s", rate(s.Part), 100*s.Share, unsettled(s.Settled))
	line("now", "offered %s/s, admitted %s/s, borrowed %s/s, %d agents", rate(s.Offered), rate(s.Admitted), rate(s.Borrowed), s.Agents)
	line("forecast", "%s/s, at most %s/s (95 %%); model %s", rate(s.Forecast.Mean), rate(s.Forecast.Bound), model)
	line("throttled", "%d for want of capacity, %d to keep guarantees, %d by the agents' own bounds",
		s.Totals.ThrottledUnavoidable, s.Totals.ThrottledAvoidable, s.Totals.ThrottledCeiling)
	line("feedback", "%s", feedback)
	if s.Feedback.Cuts > 0 {
		line("estimate", "%s, %d undone since it changed nothing downstream", cutTimes(s.Feedback.Cuts), s.Feedback.CutsUndone)
	}
	if s.Tuner != nil {
		line("tuner", "%s", tunerText(s.Tuner))
	}
	if s.GuaranteeScale < 1 {
		line("guarantees", "%.1f %% of what was promised can be kept", 100*s.GuaranteeScale)
	}
	for _, n := range s.Nodes {
		line("node", "%s expects %s/s", printable(n.Node), rate(n.Forecast))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// tunerText says which settings the tuner has chosen. The first arm has those without a tuner.
func tunerText(t *wire.PoolTuner) string {
	verb := "would choose"
	if t.On {
		verb = "has chosen"
	}
	if t.Chosen <= 0 || t.Chosen >= len(t.Arms) {
		return verb + " the default settings"
	}
	arm := t.Arms[t.Chosen]
	choice := fmt.Sprintf("%s %.0f %% of the reserve for guarantees and %.0f %% of the queue", verb, 100*arm.Headroom, 100*arm.Depth)
	if arm.Slew > 0 {
		choice += fmt.Sprintf(", with a rate that grows by at most %.0f %% a second", 100*(arm.Slew-1))
	}
	return choice
}

// cutTimes formats how often an estimate was lowered.
func cutTimes(n int) string {
	if n == 1 {
		return "cut once"
	}
	return fmt.Sprintf("cut %d times", n)
}

func stated(d fmt.Stringer) string {
	if s := d.String(); s != "0" {
		return s
	}
	return "none"
}

func maxDelay(p *client.PoolState) int64 {
	if p.MaxQueueDelayMS != nil {
		return *p.MaxQueueDelayMS
	}
	return client.DefaultQueueDelayMS
}

func unsettled(settled bool) string {
	if settled {
		return ""
	}
	return ", less while the nodes agree on who shares it"
}

// rate formats tokens per second with at most one decimal.
func rate(x float64) string {
	return strings.TrimSuffix(strconv.FormatFloat(x, 'f', 1, 64), ".0")
}

func poolAgentTable(p *client.PoolState) *table {
	t := newTable("agent", "forecast", "95 %", "rate", "guarantee", "confidence")
	for _, a := range p.Status.Top {
		t.add(
			text(a.Agent), num(rate(a.Forecast.Mean)), num(rate(a.Forecast.Bound)), num(rate(a.Rate)), num(rate(a.Guarantee)),
			num(strconv.FormatFloat(a.Forecast.Confidence, 'f', 2, 64)),
		)
	}
	return t
}

func (c *cli) poolSetCommand() *cobra.Command {
	var capacity, hardMax, tuner, upstream string
	var models []string
	var lendAll bool
	var delay time.Duration
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "set NAME",
		Short: "Create or replace a pool",
		Long: `Create or replace a pool. With --upstream, all model calls to that upstream take
turns, and the pool finds the capacity; --capacity is only an upper bound.
Requests of middlewares with that upstream take turns, too, but only --capacity
limits them. State the slots and --max-queue-delay if you know them. Otherwise,
--capacity auto learns the slots, and lets requests wait for 500ms by default.

Without --upstream, the pool is a rate: --capacity, or an estimate from feedback
up to --hard-max.`,
		Example: `  clawd pool set gpu --upstream ollama
  clawd pool set gpt --upstream openai --models 'gpt-5*' --capacity 450k/1m
  clawd pool set api --upstream api --capacity 6 --max-queue-delay 500ms --lend-all
  clawd pool set api --upstream api --capacity auto
  clawd pool set search --capacity 28000 --max-queue-delay 50ms`,
		Args: cobra.ExactArgs(1),
	})
	cmd.RunE = c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
		given := fields{"name": textField(args[0])}
		bound, amount, err := capacityMember(capacity, upstream != "")
		if err != nil {
			return err
		}
		if capacity == autoCapacity && (upstream == "" || len(models) > 0) {
			return usagef("--capacity auto is for the requests of middlewares: give their --upstream NAME, and no --models")
		}
		if upstream+capacity+hardMax == "" {
			return usagef("pool set needs --upstream NAME for a model server, or --capacity or --hard-max for a rate")
		}
		for member, value := range map[string]string{bound: amount, "hard_max": hardMax, "tuner": tuner} {
			if value != "" {
				given[member] = textField(value)
			}
		}
		if cmd.Flags().Changed("max-queue-delay") {
			if delay%time.Millisecond != 0 {
				return usagef("--max-queue-delay %v: want whole milliseconds", delay)
			}
			given["max_queue_delay_ms"] = textField(itoa(delay.Milliseconds()))
		}
		var p client.Pool
		if err := given.decode(&p); err != nil {
			return usageError{err}
		}
		p.Upstream = upstream
		p.Models = strings.Join(models, " ")
		p.LendAll = lendAll
		p.LearnSlots = capacity == autoCapacity
		if err := p.Validate(); err != nil {
			return usageError{err}
		}
		stored, err := cl.Pools.Put(ctx, p)
		if err != nil {
			return err
		}
		return c.showResult(stored, "set  %s", printable(stored.Name))
	})
	f := cmd.Flags()
	f.StringVar(&capacity, "capacity", "", "`amount`: a rate of tokens such as 450k/1m; a plain number is open calls with --upstream, else tokens per second; auto learns the open requests of middlewares")
	f.StringVar(&upstream, "upstream", "", "`name` of the upstream of a sidecar or middleware, or of an SDK's provider, whose calls take turns")
	f.StringSliceVar(&models, "models", nil, "`patterns` of the upstream's models that the pool is for (default all)")
	f.BoolVar(&lendAll, "lend-all", false, "keep no slot of the upstream free for light users")
	f.StringVar(&hardMax, "hard-max", "", "maximum of the estimated capacity, in `tokens` per second")
	f.DurationVar(&delay, "max-queue-delay", client.DefaultQueueDelayMS*time.Millisecond, "maximum time that requests wait in the downstream; with --upstream, in the queue, by default as long as their clients do")
	f.StringVar(&tuner, "tuner", "", "automatic tuning of the pool's settings: `mode` off, shadow (only show changes) or on")
	return cmd
}

func (c *cli) poolApplyCommand() *cobra.Command {
	var path string
	var flags applyFlags
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "apply -f FILE",
		Short: "Create or replace pools from a YAML or JSON file",
		Long: `Create or replace the pools in a file: one pool, a list, an object with "pools",
or several YAML documents. The command validates all pools, shows the differences,
and writes only what differs. '-f -' reads standard input.`,
		Example: `  clawd pool list -o json > pools.json
  clawd pool apply -f pools.json --prune --dry-run`,
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			if path == "" {
				return usagef("pool apply needs -f FILE (or -f - for standard input)")
			}
			f, err := c.readDocument(path, flags.prune)
			if err != nil {
				return usageError{err}
			}
			pools, err := poolsOf(f)
			if err != nil {
				return usageError{err}
			}
			return c.applyDesired(ctx, cl, &desired{lists: map[string]bool{listPools: true}, pools: pools}, flags)
		}),
	})
	cmd.Flags().StringVarP(&path, "file", "f", "", "file with the pools, or - for standard input")
	flags.register(cmd.Flags())
	return cmd
}

// poolsOf reads the pools of a file, and none of them if one is invalid.
func poolsOf(f *document.File) (pools []client.Pool, err error) {
	lines := make(map[string]int32)
	for _, item := range f.Elements(listPools) {
		var p client.Pool
		if err := f.Decode(item, &p); err != nil {
			return nil, err
		}
		if err := cmp.Or(validName(p.Name), p.Validate()); err != nil {
			return nil, located(f, item, err)
		}
		if first, twice := lines[p.Name]; twice {
			return nil, f.Errorf(item, "name", "is that of the pool in line %d, too", first)
		}
		pools, lines[p.Name] = append(pools, p), item.Line
	}
	if len(pools) == 0 {
		return nil, &document.Error{File: f.Name, Reason: "contains no pool"}
	}
	return pools, nil
}

// planPools returns the changes to the stored pools. A pool is created before all policies, and deleted after them.
func planPools(ctx context.Context, cl *client.Client, wanted []client.Pool, prune bool) ([]change, error) {
	r := resource[client.Pool]{"pool", func(p *client.Pool) string { return p.Name }, cl.Pools.Put, cl.Pools.Delete}
	stored, err := r.byName(cl.Pools.All(ctx))
	if err != nil {
		return nil, err
	}
	changes, err := r.plan(stored, wanted, prune)
	for i := range changes {
		changes[i].stage = -1
		if changes[i].after == nil {
			changes[i].stage = 1
		}
	}
	return changes, err
}

func (c *cli) poolListCommand() *cobra.Command {
	return listCommand(c, "List pools by name",
		func(cl *client.Client) func(context.Context, client.ListOptions) (client.PoolList, error) {
			return cl.Pools.List
		},
		func(l client.PoolList) (*table, string) { return poolTable(l.Pools), l.Next })
}

func poolTable(pools []client.Pool) *table {
	columns := []string{"name", "capacity", "hard max", "queue", "tuner"}
	if slices.ContainsFunc(pools, func(p client.Pool) bool { return p.Upstream != "" }) {
		columns = append(columns, "upstream")
	}
	t := newTable(columns...)
	for _, pool := range pools {
		if pool.Upstream != "" {
			t.add(text(pool.Name), num(boundsText(&pool)), num("-"), num(waitText(&pool)), text("-"), text(pool.Upstream))
			continue
		}
		state := client.PoolState{Pool: pool}
		row := []cell{
			text(pool.Name), num(stated(pool.CapacityPerSecond)), num(stated(pool.HardMax)),
			num(strconv.FormatInt(maxDelay(&state), 10) + "ms"), text(cmp.Or(pool.Tuner, "off")), text("-"),
		}
		t.add(row[:len(columns)]...)
	}
	return t
}

func (c *cli) poolDeleteCommand() *cobra.Command {
	return c.actionCommand(action{
		use: "delete NAME", short: "Delete a pool; its agents then have only their policies, or the default limit", member: "name", done: "deleted",
		do: func(cl *client.Client) func(context.Context, string) error { return cl.Pools.Delete },
	})
}
