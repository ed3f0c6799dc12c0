package mutant

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/test/mutant/planted"
)

// patience limits the search for one bug, because some bugs cause endless loops. The budget of seeds limits the search
// for other bugs.
const patience = 10 * time.Minute

// Hunt searches for the bug with a number. 0 is the unchanged code: all seeds run, and any violation is stray.
func (b *Binaries) Hunt(ctx context.Context, number int, m *Mutant) (Report, error) {
	ctx, stop := context.WithTimeout(ctx, patience)
	defer stop()
	if m.Test != "" {
		return b.runTest(ctx, number, m)
	}
	return b.simulate(ctx, number, m)
}

func (b *Binaries) simulate(ctx context.Context, number int, m *Mutant) (Report, error) {
	cmd := command(ctx, number, b.hunt, "-from", strconv.FormatUint(b.firstSeed(m), 10), "-seeds", strconv.Itoa(m.Budget()),
		"-breaks", strings.Join(m.Breaks, ","), "-compare="+strconv.FormatBool(number > 0))
	out, err := cmd.Output()
	if err != nil {
		return Report{}, explain(ctx, cmd, err)
	}
	var r Report
	return r, json.Unmarshal(out, &r)
}

// runTest runs one test, which ends with the first schedule or case that fails.
func (b *Binaries) runTest(ctx context.Context, number int, m *Mutant) (Report, error) {
	pkg, name := splitTest(m.Test)
	args := []string{"-test.run", "^" + name + "$", "-test.failfast", "-test.parallel", "1", "-test.timeout", "0"}
	cmd := command(ctx, number, b.tests[pkg], append(args, drawn(pkg, b.firstSeed(m), m.Budget())...)...)
	cmd.Dir = filepath.Join(b.root, filepath.FromSlash(pkg))
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	switch {
	case err == nil:
		return Report{Ran: m.Budget()}, nil
	case ctx.Err() != nil || !errors.As(err, &exit):
		return Report{}, explain(ctx, cmd, err)
	}
	c := readFailure(out, b.firstSeed(m))
	r := Report{Ran: max(int(c.Seed)-int(b.firstSeed(m))+1, 1)}
	r.Note(c, m.Breaks)
	return r, nil
}

// drawn has, by package, the flags that set the number of random cases and the first seed. Other packages have no random
// tests.
func drawn(pkg string, firstSeed uint64, budget int) []string {
	first := strconv.FormatUint(firstSeed, 10)
	n := strconv.Itoa(budget)
	switch pkg {
	case "test/crash":
		return []string{"-schedules", n, "-seed", first}
	case "test/sim/strict", "test/sim/store", "test/sim/admin":
		return []string{"-schedules", n, "-first", first}
	case "test/sim/whole":
		return []string{"-seeds", n, "-first", first, "-test.failfast"}
	case "internal/core/refill", "mlrefill":
		return []string{"-rapid.checks", n, "-rapid.seed", first, "-rapid.nofailfile", "-rapid.shrinktime", "0s"}
	}
	return nil
}

func command(ctx context.Context, number int, bin string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, bin, args...)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=2")
	if number > 0 {
		cmd.Env = append(cmd.Env, fmt.Sprintf("%s=%d", planted.Variable, number))
	}
	return cmd
}

func explain(ctx context.Context, cmd *exec.Cmd, err error) error {
	if ctx.Err() != nil {
		err = fmt.Errorf("ended after %v: %w", patience, ctx.Err())
	}
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		err = fmt.Errorf("%w\n%s", err, exit.Stderr)
	}
	return fmt.Errorf("%s: %w", strings.Join(cmd.Args, " "), err)
}

var (
	failedSeed      = regexp.MustCompile(`seed (\d+): (.*)`)
	failedCase      = regexp.MustCompile(`\[rapid\] failed after (\d+) tests: (.*)`)
	namedInvariant  = regexp.MustCompile(`\b([IEC]\d+|index|register|promise): `)
	panickedProcess = regexp.MustCompile(`(?m)^(?:panic|fatal error): (.*)`)
	failedTest      = regexp.MustCompile(`(?m)^\s*\w+_test\.go:\d+: (.+)`)
)

// readFailure finds the first violation in the output of a test that began at firstSeed.
func readFailure(out []byte, firstSeed uint64) Catch {
	const mostLines = 30
	var c Catch
	if f := failedSeed.FindSubmatch(out); f != nil {
		c.Seed, _ = strconv.ParseUint(string(f[1]), 10, 64)
		c.Invariant, c.Detail = Failed, string(f[2])
		if n := namedInvariant.FindStringSubmatch(c.Detail); n != nil {
			c.Invariant = n[1]
		}
		return c
	}
	if f := failedCase.FindSubmatch(out); f != nil {
		c.Seed, _ = strconv.ParseUint(string(f[1]), 10, 64)
		c.Seed += firstSeed // rapid reports the number of cases that passed
		c.Invariant, c.Detail = Failed, string(f[2])
		return c
	}
	if p := panickedProcess.FindSubmatch(out); p != nil {
		return Catch{Invariant: Panicked, Detail: string(p[1])}
	}
	var lines [][]byte
	for _, f := range failedTest.FindAllSubmatch(out, mostLines) {
		lines = append(lines, f[1])
	}
	if lines != nil {
		// The first line may only be a part of the test's log.
		return Catch{Invariant: Failed, Detail: string(bytes.Join(lines, []byte("\n")))}
	}
	return Catch{Detail: string(bytes.TrimSpace(out))}
}
