package main

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/cli/replay"
	"github.com/openclaw/clawd/internal/cli/trace"
	"github.com/openclaw/clawd/node"
	"github.com/openclaw/clawd/ratelimit"
)

// trialFlags are the flags for limits on recorded requests.
type trialFlags struct {
	policies, plot string
	top            int
}

func (f *trialFlags) define(s *pflag.FlagSet) {
	s.StringVarP(&f.policies, "policies", "f", "", "file with policies to try, as for policy apply; --policy then is for all other agents")
	s.StringVar(&f.plot, "plot", "", "write a chart of the admitted and denied requests to this SVG file")
	s.IntVar(&f.top, "top", 20, "number of agents to list")
}

// triesLimits distinguishes a limit from the refill policy of a pool.
func (f *replayFlags) triesLimits() bool {
	return f.trial.policies != "" || f.options.Capacity == 0 && strings.ContainsAny(f.options.Policy, "/=")
}

// policySet returns the policies of the flags.
func (c *cli) policySet(f *replayFlags) (set replay.PolicySet, err error) {
	set.Default = node.SeedPolicy()
	if f.options.Policy != "" {
		v := policyValue{}
		if err := v.Set(f.options.Policy); err != nil {
			return set, usagef("--policy: %w", err)
		}
		set.Default = v.policy
		if set.Default.Name == "" {
			set.Default.Name = "policy"
		}
		if err := set.Default.Validate(); err != nil {
			return set, usagef("--policy: %w", err)
		}
	}
	if f.trial.policies != "" {
		set.Policies, err = c.readPolicies(f.trial.policies, false)
	}
	return set, err
}

// trialReport is the JSON form of a trial.
type trialReport struct {
	Input trace.Input `json:"input"`
	*replay.Trial
}

// tryLimits shows what limits would have done to a trace.
func (c *cli) tryLimits(f *replayFlags) error {
	switch {
	case f.source.File == "" || f.world.Name != "":
		return usagef("limits need the requests of --trace")
	case f.source.File == "-" && f.trial.policies == "-":
		return usagef("only one of --trace and --policies can be standard input")
	case f.options.Capacity != 0:
		return usagef("--pool-capacity and --policies do not go together")
	}
	set, err := c.policySet(f)
	if err != nil {
		return err
	}
	recording, err := c.readTrace(f)
	if err != nil {
		return err
	}
	line := progress.New(c.stderr)
	t, err := replay.Try(recording, set, line.Show)
	line.Clear()
	if err != nil {
		return replayError(err)
	}
	if f.trial.plot != "" {
		title := fmt.Sprintf("%d of %d requests would have been denied", t.Denied, t.Requests)
		about := recording.Name
		if f.options.Policy != "" {
			about += ", " + f.options.Policy
		}
		if f.trial.policies != "" {
			about += ", " + f.trial.policies
		}
		if err := os.WriteFile(f.trial.plot, []byte(t.SVG(title, about)), 0o644); err != nil { //nolint:gosec // a plot has no secrets
			return plainPath(err)
		}
	}
	if f.json {
		c.format = formatJSON
	}
	if c.format == formatJSON && recording.Input.Skipped > 0 {
		describeInput(c.stderr, recording.Name, &recording.Input)
	}
	return c.show(trialReport{recording.Input, t}, func(w io.Writer) error {
		describeInput(w, recording.Name, &recording.Input)
		const layout = "2006-01-02 15:04:05"
		if t.Relative {
			fmt.Fprintf(w, "\nduration %s\n\n", recording.End().Sub(recording.Start()).Round(time.Second))
		} else {
			fmt.Fprintf(w, "\nfrom %s to %s UTC\n\n", recording.Start().Format(layout), recording.End().Format(layout))
		}
		return c.showTrial(w, t, f.trial.top)
	})
}

func (c *cli) showTrial(w io.Writer, t *replay.Trial, top int) error {
	if err := c.showTable(triedAgents(t, top)); err != nil {
		return err
	}
	if more := len(t.Agents) - top; more > 0 {
		denied := int64(0)
		for _, a := range t.Agents[top:] {
			denied += a.Denied
		}
		fmt.Fprintf(w, "and %s with %d denied requests\n", counted(more, "other agent"), denied)
	}
	if len(t.Limits) > 1 || len(t.Limits) == 1 && !plainLimit(&t.Limits[0]) {
		fmt.Fprintln(w)
		if err := c.showTable(triedLimits(t)); err != nil {
			return err
		}
	}
	fmt.Fprintln(w)
	if t.Denied > 0 && len(t.Intervals) > 1 {
		fmt.Fprintf(w, "denied over time  %s\n", sparkline(t.Intervals))
	}
	for _, note := range t.Notes {
		fmt.Fprintf(w, "note: %s\n", printable(note))
	}
	_, err := fmt.Fprintln(w, verdictOf(t))
	return err
}

// plainLimit reports whether a limit is the capacity for each agent, which the table of agents
// shows.
func plainLimit(l *replay.LimitTrial) bool {
	return l.Scope == ratelimit.ScopeAgent && l.Unit == ratelimit.Tokens
}

// verdictOf summarises a trial in one line.
func verdictOf(t *replay.Trial) string {
	s := "Nothing would have been denied."
	if t.Denied > 0 {
		s = fmt.Sprintf("%d of %d requests (%s) would have been denied.", t.Denied, t.Requests, percent(float64(t.Denied)/float64(t.Requests)))
	}
	if len(t.Limits) != 1 {
		return s
	}
	l := &t.Limits[0]
	s += fmt.Sprintf(" The smallest capacity that denies nothing is %v; it is %v now.", l.Needed, l.Size)
	if l.Oversized > 0 {
		s += fmt.Sprintf(" %d requests cost more than the capacity and can never pass.", l.Oversized)
	}
	return s + slowRefill(t, l)
}

// slowRefill names the agent that asks for most, if the limit refills more slowly than that: then no
// capacity is enough in the long run.
func slowRefill(t *replay.Trial, l *replay.LimitTrial) string {
	minutes := t.To.Sub(t.From).Minutes()
	if !plainLimit(l) || l.IsWindow || l.Refill == 0 || minutes < 1 {
		return ""
	}
	top := slices.MaxFunc(t.Agents, func(a, b replay.AgentTrial) int { return cmp.Compare(a.Tokens, b.Tokens) })
	if asked := float64(top.Tokens) / minutes; asked > 60*l.Refill {
		return fmt.Sprintf("\nThe refill of %s per minute is below the average demand of %s, %s per minute.", perMinute(60*l.Refill),
			printable(replay.AgentName(top.Agent)), perMinute(asked))
	}
	return ""
}

func triedAgents(t *replay.Trial, top int) *table {
	agents := t.Agents[:min(max(top, 0), len(t.Agents))]
	several := slices.ContainsFunc(agents, func(a replay.AgentTrial) bool { return a.Policy != agents[0].Policy })
	header := []string{"agent", "requests", "admitted", "denied", "share", "worst minute", "denied then", "needs capacity"}
	if several {
		header = append(header, "policy")
	}
	out := newTable(header...)
	for i := range agents {
		a := &agents[i]
		colours := plain
		worst := "-"
		then := "-"
		needs := "-"
		if a.Denied > 0 {
			colours, worst, then = yellow, a.WorstMinute.Format("2006-01-02 15:04"), itoa(a.WorstDenied)
			if t.Relative {
				worst = t.TimeText(maxTime(a.WorstMinute, t.From))
			}
		}
		if a.Needed > 0 {
			needs = a.Needed.String()
		}
		row := []cell{
			text(replay.AgentName(a.Agent)), num(itoa(a.Requests)), num(itoa(a.Admitted)),
			{text: itoa(a.Denied), colour: colours, right: true},
			num(percent(float64(a.Denied) / float64(max(a.Requests, 1)))), text(worst), num(then), num(needs),
		}
		if several {
			row = append(row, text(a.Policy))
		}
		out.add(row...)
	}
	return out
}

func triedLimits(t *replay.Trial) *table {
	out := newTable("limit", "for each", "unit", "capacity", "exceeded", "needs capacity")
	for i := range t.Limits {
		l := &t.Limits[i]
		out.add(text(l.Limit), text(l.Scope), text(l.Unit.String()), num(l.Size.String()), num(itoa(l.Denied)), num(l.Needed.String()))
	}
	return out
}

// sparkline draws the denied requests in at most 60 characters.
func sparkline(intervals []replay.Interval) string {
	const width = 60
	columns := min(len(intervals), width)
	highest := make([]int64, columns) // of the intervals that share a character
	for i, n := range intervals {
		highest[i*columns/len(intervals)] = max(highest[i*columns/len(intervals)], n.Denied)
	}
	most := slices.Max(highest)
	var b strings.Builder
	for _, n := range highest {
		if n == 0 {
			b.WriteRune('·')
			continue
		}
		b.WriteRune([]rune("▁▂▃▄▅▆▇█")[(n*8-1)/most])
	}
	return b.String()
}

func maxTime(a, b time.Time) time.Time {
	if a.Before(b) {
		return b
	}
	return a
}

// perMinute shows three digits of small rates, and no fraction of large ones.
func perMinute(rate float64) string {
	if rate >= 100 {
		return itoa(int64(math.Round(rate)))
	}
	return strconv.FormatFloat(rate, 'g', 3, 64)
}
