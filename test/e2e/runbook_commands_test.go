package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/witness"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

// operator runs the commands of docs/operate/operations.md, as they are written, on the
// machine of a node. Directories of the packages stand for those of the test.
type operator struct {
	t       *testing.T
	blocks  map[string][]string // shell blocks that were not run yet, by section
	path    string              // has clawd
	backups string
}

func newOperator(t *testing.T) *operator {
	t.Helper()
	bin, err := cluster.Binary()
	must(t, err)
	o := &operator{t: t, blocks: make(map[string][]string), path: t.TempDir(), backups: t.TempDir()}
	must(t, os.Symlink(bin, filepath.Join(o.path, "clawd")))
	page, err := os.ReadFile("../../docs/operate/operations.md")
	must(t, err)
	for _, section := range strings.Split(string(page), "\n## ")[1:] {
		title, text, _ := strings.Cut(section, "\n")
		for _, block := range strings.Split(text, "```sh\n")[1:] {
			commands, _, _ := strings.Cut(block, "```")
			o.blocks[title] = append(o.blocks[title], commands)
		}
	}
	return o
}

// run runs the next block of a section and returns what it printed.
func (o *operator) run(section string, on *cluster.Node, name string) {
	o.t.Helper()
	blocks := o.blocks[section]
	if len(blocks) == 0 {
		o.t.Fatalf("section %q has no more commands", section)
	}
	o.blocks[section] = blocks[1:]
	o.repeat(blocks[0], on, name)
}

func (o *operator) repeat(block string, on *cluster.Node, name string) string {
	o.t.Helper()
	here := strings.NewReplacer(
		"/var/lib/clawd-backups", o.backups, "/var/lib/clawd", on.DataDir(), "NAME", name, "clawd:clawd", fmt.Sprintf("%d:%d", os.Getuid(), os.Getgid()),
	)
	var printed strings.Builder
	for line := range strings.Lines(block) {
		command := here.Replace(strings.TrimSpace(line))
		switch command {
		case "systemctl stop clawd":
			must(o.t, on.Stop())
		case "systemctl start clawd":
			must(o.t, on.Launch())
		case "systemctl restart clawd":
			must(o.t, on.Stop())
			must(o.t, on.Launch())
		default:
			printed.Write(o.shell(command, on))
		}
	}
	return printed.String()
}

// shell runs a command. As the runbook says, it repeats the removal of a member that gossip has not declared failed yet.
func (o *operator) shell(command string, on *cluster.Node) []byte {
	o.t.Helper()
	ctx := within(o.t, patience)
	for {
		cmd := exec.CommandContext(ctx, "sh", "-c", command)
		cmd.Env = append(os.Environ(), "PATH="+o.path+":"+os.Getenv("PATH"), "CLAWD_ADDR=http://"+on.HTTP)
		out, err := cmd.CombinedOutput()
		if err == nil {
			return out
		}
		if ctx.Err() != nil || !strings.Contains(string(out), "it was alive a few seconds ago") {
			o.t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
}

func TestRunbookCommandsWorkAsWritten(t *testing.T) {
	t.Parallel()
	t.Run("two nodes", func(t *testing.T) { runRunbook(t, "a", "b") })
	t.Run("three nodes", func(t *testing.T) { runRunbook(t, "a", "b", "c") })
}

func runRunbook(t *testing.T, names ...string) {
	t.Parallel()
	o := newOperator(t)
	f, nodes := started(t, names...)
	putPolicy(t, unlimited("unlimited", "load", ratelimit.Sync), nodes...)
	consume := func() {
		t.Helper()
		for _, n := range nodes {
			if got := f.Ask(t.Context(), n, "load", 5).Verdict; got != witness.Admitted {
				t.Errorf("%s: verdict %v", n.Name, got)
			}
		}
	}
	health := o.blocks["Health"][0]
	well := func(on *cluster.Node) {
		t.Helper()
		must(t, cluster.Until(within(t, patience), func(context.Context) error {
			if said := o.repeat(health, on, ""); !strings.Contains(said, ": ok") || strings.Contains(said, "failed") {
				return fmt.Errorf("%s says:\n%s", on.Name, said)
			}
			return nil
		}))
	}
	consume()
	o.run("Health", nodes[0], "")
	upgrade := o.blocks["Rolling upgrade"][0]
	for _, n := range nodes {
		o.repeat(upgrade, n, "")
		must(t, f.Assembled(within(t, patience), nodes...))
		consume()
	}
	o.run("Rolling upgrade", nodes[0], "")
	must(t, f.Assembled(within(t, patience), nodes...))

	o.run("Back up and restore", nodes[1], "")
	consume()
	settled(t, f, nodes...)
	o.run("Back up and restore", nodes[0], "")
	must(t, nodes[0].WaitReady(within(t, patience)))
	must(t, f.Assembled(within(t, patience), nodes...))
	consume()
	settled(t, f, nodes...)
	well(nodes[1])

	o.run("A node has no rights", nodes[0], "")
	must(t, nodes[0].WaitReady(within(t, patience)))
	must(t, f.Assembled(within(t, patience), nodes...))

	lost := nodes[len(nodes)-1]
	must(t, lost.Kill())
	must(t, os.RemoveAll(lost.DataDir()))
	must(t, lost.Start(within(t, patience)))
	o.run("Replace a node", nodes[0], lost.Name)
	for _, n := range nodes {
		well(n)
	}
	consume()
	settled(t, f, nodes...)

	o.run("Scale out and in", lost, "")
	if code, err := lost.Ended(within(t, patience)); err != nil || code != 0 {
		t.Errorf("the node that left ended with %d, %v", code, err)
	}
	settled(t, f, nodes[:len(nodes)-1]...)
	well(nodes[0])
	for section, left := range o.blocks {
		if len(left) > 0 {
			t.Errorf("commands of section %q were not run: %q", section, left)
		}
	}
}

func TestRunbookConfirmRights(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	_, nodes := started(t, "a")
	putStrict(t, nodes)
	admits := func(requests, want int) {
		t.Helper()
		must(t, nodes[0].WaitReady(within(t, patience)))
		if got, err := spend(within(t, patience), requests, nodes[0]); err != nil || got != want {
			t.Fatalf("admitted %d of %d, %v; want %d", got, requests, err, want)
		}
	}
	admits(10, 10)
	o.run("Back up and restore", nodes[0], "")
	o.run("Back up and restore", nodes[0], "")
	admits(1, 0)
	o.run("A node has no rights", nodes[0], "")
	admits(strictBudget, strictBudget-10)
}
