package main

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/cli/verify"
)

// verifyFlags are the flags of verify.
type verifyFlags struct {
	nodes   []string
	options verify.Options
}

func (c *cli) verifyCommand() *cobra.Command {
	var f verifyFlags
	cmd := c.withOutput(&cobra.Command{
		Use:   "verify",
		Short: "Verify the accuracy and convergence of a running cluster",
		Long: `Verify a running cluster with a few temporary agents. The command calls all
nodes concurrently, compares the admitted tokens with an ideal central limiter,
and waits until all nodes count the same consumption. It also changes keys on
one node and checks that the others receive the changes.

All temporary names start with clawd-verify-. The command deletes them at the
end, also after Ctrl-C, and reports what it cannot delete. It prints its plan
before it starts and calls the nodes at a low rate (--rate). If the cluster
requires an API key, the key in CLAWD_API_KEY must allow changes of policies.

Exit codes: 0 all checks passed, 1 a check failed, 2 wrong usage.`,
		Example: `  clawd verify --nodes http://10.0.0.1:8080,http://10.0.0.2:8080,http://10.0.0.3:8080
  clawd verify --nodes a:8080,b:8080 --rate 200 --duration 30s -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error { return c.verify(&f) },
	})
	s := cmd.Flags()
	s.SortFlags = false
	s.StringSliceVar(&f.nodes, "nodes", nil, "URLs of all nodes of the cluster")
	s.Float64Var(&f.options.PerSecond, "rate", verify.DefaultPerSecond, "consume calls per second on all nodes together")
	s.DurationVar(&f.options.Duration, "duration", verify.DefaultDuration, "duration of the consume calls")
	s.DurationVar(&f.options.Within, "within", verify.DefaultWithin, "maximum time until a change reaches all nodes")
	s.StringVar(&f.options.ID, "id", "", "part of all temporary names (default: random)")
	s.DurationVar(&c.timeout, "timeout", client.DefaultTimeout, "time limit for a response")
	c.tls.register(s)
	return cmd
}

func (c *cli) verify(f *verifyFlags) error {
	for _, url := range f.nodes {
		cl, err := c.connect(strings.TrimSpace(url), client.Options{MaxRetries: -1})
		if err != nil {
			return err
		}
		f.options.Nodes = append(f.options.Nodes, cl)
	}
	if len(f.nodes) == 0 {
		return withHint(usagef("--nodes is missing"), "name every node, such as --nodes http://a:8080,http://b:8080")
	}
	if f.options.ID == "" {
		id := make([]byte, 4)
		_, _ = rand.Read(id) // never fails
		f.options.ID = hex.EncodeToString(id)
	}
	f.options.Seed = uint64(time.Now().UnixNano())
	line := progress.New(c.stderr)
	f.options.Progress = line.Show
	f.options.Begin = func(r verify.Report) { fmt.Fprint(c.stderr, announcement(r, len(f.nodes))) }

	ctx, now, stop := stopSignals()
	defer stop()
	done := make(chan error, 1)
	var report verify.Report
	go func() {
		var err error
		report, err = verify.Run(ctx, f.options)
		done <- err
	}()
	select {
	case err := <-done:
		line.Clear()
		if err != nil {
			return verifyError(err)
		}
	case <-now:
		line.Clear()
		return fmt.Errorf("stopped before the clean-up: objects whose names start with clawd-verify-%s may remain", f.options.ID)
	}
	if err := c.show(report, func(w io.Writer) error { return c.writeVerification(w, report) }); err != nil {
		return err
	}
	if !report.Passed {
		return silentError{exitError}
	}
	return nil
}

func verifyError(err error) error {
	if errors.Is(err, verify.ErrOptions) {
		return usageError{err}
	}
	return err
}

// announcement describes the plan before anything is written.
func announcement(r verify.Report, nodes int) string {
	took := time.Duration(r.DurationMS) * time.Millisecond
	many := "1 node"
	if nodes > 1 {
		many = fmt.Sprintf("%d nodes", nodes)
	}
	return indented(fmt.Sprintf("verify: calls %s of %q %g times per second for %v (%.0f calls, and about %d reads per second), "+
		"with temporary agents, policies and keys named %s…",
		many, printable(r.Cluster), r.PerSecond, took, r.PerSecond*took.Seconds(), verify.ReadsPerSecond(nodes), r.Prefix), 0)
}

var checkColours = map[verify.Status]colour{verify.Pass: green, verify.Fail: red, verify.Note: yellow}

func (c *cli) writeVerification(w io.Writer, r verify.Report) error {
	widest := 0
	for _, check := range r.Checks {
		widest = max(widest, utf8.RuneCountInString(check.Name))
	}
	var b strings.Builder
	for _, check := range r.Checks {
		b.WriteString(c.coloured(string(check.Status), checkColours[check.Status]))
		fmt.Fprintf(&b, "  %-*s  ", widest, check.Name)
		indent := len(check.Status) + widest + 4
		b.WriteString(indented(printable(check.Detail), indent))
	}
	if len(r.Agents) > 0 {
		b.WriteByte('\n')
		if err := verificationTable(r).write(&b, useColour(c.stdout)); err != nil {
			return err
		}
	}
	fmt.Fprintf(&b, "\nverify: %d of %d checks failed\n", r.Failed(), len(r.Checks))
	_, err := io.WriteString(w, b.String())
	return err
}

func verificationTable(r verify.Report) *table {
	t := newTable("agent", "nodes", "limit", "asked", "admitted", "ideal", "ratio", "over", "bound")
	for _, a := range r.Agents {
		t.add(text(strings.TrimPrefix(a.Agent, r.Prefix+"-")), num(itoa(int64(a.Nodes))),
			num(fmt.Sprintf("%d+%.4g/s", a.Capacity, a.PerSecond)), num(itoa(int64(a.Requests))), num(itoa(a.Admitted)),
			num(itoa(a.Ideal)), num(fmt.Sprintf("%.2f", a.Ratio())), num(fmt.Sprintf("%.1f", a.Overshoot)), num(fmt.Sprintf("%.0f", a.Bound)))
	}
	return t
}
