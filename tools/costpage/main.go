// Command costpage writes the assumptions and the output of each `clawd cost` command into
// docs/operate/cost.md. It also compares static and adaptive refill in bench/refill.md, from
// bench/surge.json and `clawd replay`.
//
// Run it from the root of the repository: make generate.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"strings"
	"syscall"

	"github.com/openclaw/clawd/internal/cli/cost"
	"github.com/openclaw/clawd/test/marked"
)

const (
	surgeFile = "bench/surge.json"
	pageFile  = "docs/operate/cost.md"
	poolsFile = "bench/refill.md"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "cost:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	s, err := readSurge()
	if err != nil {
		return err
	}
	const clawd = "bin/clawd"
	if out, err := exec.CommandContext(ctx, "go", "build", "-o", clawd, "./cmd/clawd").CombinedOutput(); err != nil {
		return fmt.Errorf("go build: %w\n%s", err, out)
	}
	v, err := replayed(ctx, clawd)
	if err != nil {
		return err
	}
	page, err := os.ReadFile(pageFile)
	if err != nil {
		return err
	}
	written, err := pageOf(string(page), map[string]string{"measured": measuredTable(cost.Measure())}, func(command string) (string, error) {
		out, err := exec.CommandContext(ctx, "bash", "-c", "bin/"+command).Output()
		return string(out), err
	})
	if err != nil {
		return err
	}
	if err := os.WriteFile(pageFile, []byte(written), 0o600); err != nil {
		return err
	}
	fmt.Println("wrote", pageFile)
	return marked.Rewrite(poolsFile, "adaptive", adaptiveTable(s, v))
}

// pageOf replaces the marked parts of a page and the output below each `clawd cost`. Other commands may start a node.
func pageOf(page string, parts map[string]string, output func(command string) (string, error)) (string, error) {
	for name, part := range parts {
		var err error
		if page, err = marked.Replace(page, name, part); err != nil {
			return "", err
		}
	}
	const open, prompt, end = "```console\n", "$ ", "```\n"
	var out strings.Builder
	for {
		before, rest, found := strings.Cut(page, open+prompt)
		out.WriteString(before)
		if !found {
			return out.String(), nil
		}
		block, after, found := strings.Cut(rest, end)
		command, old, _ := strings.Cut(block, "\n")
		if !found {
			return "", fmt.Errorf("the code block of %q is not closed", command)
		}
		page = after
		if !strings.HasPrefix(command, "clawd cost") {
			out.WriteString(open + prompt + block + end)
			continue
		}
		printed, err := output(command)
		if err != nil {
			return "", fmt.Errorf("%s: %w", command, err)
		}
		out.WriteString(open + prompt + command + "\n" + shortened(old, printed) + end)
	}
}

var trailing = regexp.MustCompile(`(?m) +$`)

// shortened truncates output as on the page, where a last line of "…" stands for the rest. After a first line of "…",
// the output continues at the line that begins with the same word as on the page.
func shortened(old, printed string) string {
	printed = trailing.ReplaceAllString(printed, "")
	if rest, skips := strings.CutPrefix(old, "…\n"); skips && rest != "" {
		word, _, _ := strings.Cut(rest, " ")
		start := strings.Index(printed, "\n"+word+" ") + 1
		return "…\n" + shortened(rest, printed[start:])
	}
	kept, all := strings.CutSuffix(old, "…\n")
	if !all {
		return printed
	}
	lines := strings.SplitAfter(printed, "\n")
	return strings.Join(lines[:min(strings.Count(kept, "\n"), len(lines))], "") + "…\n"
}

// virtual is the result of a replay, in virtual time.
type virtual struct {
	ThrottleRate float64 `json:"throttle_rate"`
	P99          float64 `json:"p99_ms"`
}

// replayed replays the surge with each policy.
func replayed(ctx context.Context, clawd string) (v map[string]virtual, err error) {
	v = map[string]virtual{}
	for _, policy := range []string{"static", "adaptive"} {
		out, err := exec.CommandContext(ctx, clawd, "replay", "--world", "surge", "--pool-capacity", "28000", "--max-queue-delay", "50ms",
			"--policy", policy, "--json").Output()
		if err != nil {
			return nil, fmt.Errorf("clawd replay: %w", err)
		}
		var one virtual
		if err := json.NewDecoder(bytes.NewReader(out)).Decode(&one); err != nil {
			return nil, err
		}
		v[policy] = one
	}
	return v, nil
}
