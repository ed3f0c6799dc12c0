package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
)

// surgeShape is the demand in each step of a surge, from the base (0) to the peak (1).
var surgeShape = []float64{0, 0, 0, 0, 0.5, 1, 1, 1, 0.5, 0}

// surgeCallsPerSecond bounds the calls of an agent. Beyond that, a call consumes several tokens.
const surgeCallsPerSecond = 100

// surgeStep is what one agent has got in a step, in tokens a second.
type surgeStep struct {
	Seconds  float64  `json:"seconds"`
	Agent    string   `json:"agent"`
	Demand   float64  `json:"demand"`
	Admitted float64  `json:"admitted"`
	Refill   float64  `json:"refill"`
	Forecast *float64 `json:"forecast,omitempty"`
}

func (c *cli) surgeCommand() *cobra.Command {
	var base, peak float64
	var duration time.Duration
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "surge AGENT...",
		Short: "Send a surge of consume calls, and show how the agents' rates follow it",
		Long: `Consume tokens for each agent at a rate that rises from --base to --peak, and
falls again. The calls are real, so use agents that exist only for this purpose.
All figures are tokens per second.`,
		Example: `  clawd surge fixed pooled`,
		Args:    cobra.MinimumNArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, agents []string) error {
			isValid := base >= 1 && base <= peak && peak <= 1e9
			if !isValid || duration < time.Second {
				return usagef("want 1 ≤ --base ≤ --peak ≤ 1e9, and a --duration of at least 1s")
			}
			return c.surge(ctx, cl, agents, base, peak, duration/time.Duration(len(surgeShape)))
		}),
	})
	cmd.Flags().Float64Var(&base, "base", 10, "`tokens` per second before and after the surge")
	cmd.Flags().Float64Var(&peak, "peak", 60, "`tokens` per second at the peak")
	cmd.Flags().DurationVar(&duration, "duration", 30*time.Second, "time of the whole run; the surge begins after 40 % of it")
	return cmd
}

func (c *cli) surge(ctx context.Context, cl *client.Client, agents []string, base, peak float64, step time.Duration) error {
	const row = "%6s  %7s  %8s  %7s  %8s  %s\n"
	table := c.stdout
	if c.format == formatJSON {
		table = io.Discard
	}
	var all []surgeStep
	for i, height := range surgeShape {
		steps, err := consumeSteadily(ctx, cl, agents, base+height*(peak-base), step)
		if err != nil {
			return err
		}
		if i == 0 {
			fmt.Fprintf(table, row, "TIME", "DEMAND", "ADMITTED", "REFILL", "FORECAST", "AGENT")
		}
		for _, s := range steps {
			state, err := cl.Agents.Peek(ctx, s.Agent, 1)
			if err != nil {
				return err
			}
			s.Seconds = float64(i+1) * step.Seconds()
			s.Refill = state.Refill.TokensPerSecond
			forecast := "-"
			if f := state.Refill.Forecast; f != nil {
				s.Forecast = &f.Mean
				forecast = rate(f.Mean)
			}
			fmt.Fprintf(table, row, rate(s.Seconds)+"s", rate(s.Demand), rate(s.Admitted), rate(s.Refill), forecast, printable(s.Agent))
			all = append(all, s)
		}
	}
	if c.format == formatJSON {
		return c.showJSON(map[string][]surgeStep{"steps": all})
	}
	return nil
}

// consumeSteadily consumes perSecond tokens for each agent. A call that comes late asks for all
// tokens that are due, so a distant node gets the same demand.
func consumeSteadily(ctx context.Context, cl *client.Client, agents []string, perSecond float64, d time.Duration) ([]surgeStep, error) {
	steps := make([]surgeStep, len(agents))
	began := time.Now()
	var asked int64
	for elapsed := time.Duration(0); elapsed < d && ctx.Err() == nil; {
		time.Sleep(time.Second / surgeCallsPerSecond)
		elapsed = min(time.Since(began), d)
		tokens := int64(math.Ceil(perSecond*elapsed.Seconds())) - asked
		if tokens == 0 {
			continue
		}
		asked += tokens
		for i, agent := range agents {
			decision, err := cl.Agents.Consume(ctx, agent, tokens)
			if err != nil {
				return nil, err
			}
			steps[i].Agent = agent
			steps[i].Demand = float64(asked) / d.Seconds()
			if decision.Allowed {
				steps[i].Admitted += float64(tokens) / d.Seconds()
			}
		}
	}
	return steps, ctx.Err()
}
