//go:build system

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

// operator runs the commands of the runbooks in docs/operate, as they are written, on the
// machine of a node. Directories of the packages stand for those of the test.
type operator struct {
	t       *testing.T
	blocks  map[string][]string // shell blocks that were not run yet, by section
	path    string              // has clawd
	backups string
	home    string // the working directory, and /etc/clawd
}

func newOperator(t *testing.T) *operator {
	t.Helper()
	bin, err := cluster.Binary()
	must(t, err)
	o := &operator{t: t, blocks: make(map[string][]string), path: t.TempDir(), backups: t.TempDir(), home: t.TempDir()}
	must(t, os.Symlink(bin, filepath.Join(o.path, "clawd")))
	for _, section := range runbooks(t) {
		title, text, _ := strings.Cut(section, "\n")
		for _, block := range strings.Split(text, "```sh\n")[1:] {
			commands, _, _ := strings.Cut(block, "```")
			o.blocks[title] = append(o.blocks[title], commands)
		}
	}
	return o
}

func (o *operator) repeat(block string, on *cluster.Node, name string) string {
	o.t.Helper()
	here := strings.NewReplacer(
		"/var/lib/clawd-backups", o.backups, "/var/lib/clawd", on.DataDir(), "NAME", name, "clawd:clawd", fmt.Sprintf("%d:%d", os.Getuid(), os.Getgid()),
		"-g clawd", fmt.Sprint("-g ", os.Getgid()), "/etc/clawd", o.home+"/etc",
		// The node stands for the pod. What kubectl exec runs has the streams of the caller.
		"kubectl exec clawd-0 -- ", "", "kubectl exec -i clawd-0 -- ", "", "--data-dir /data", "--data-dir "+on.DataDir(),
	)
	var printed strings.Builder
	for line := range strings.Lines(block) {
		command := here.Replace(strings.TrimSpace(line))
		switch command {
		case "systemctl stop clawd":
			must(o.t, on.Stop())
		case "systemctl start clawd":
			must(o.t, on.Launch())
		case "systemctl kill -s HUP clawd":
			must(o.t, on.Process().Signal(syscall.SIGHUP))
		case "systemctl restart clawd", "kubectl delete pod clawd-0":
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
		cmd.Dir = o.home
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

func (o *operator) untilStatus(on *cluster.Node, ok func(said string) bool) {
	o.t.Helper()
	must(o.t, cluster.Until(within(o.t, patience), func(context.Context) error {
		if said := string(o.shell("clawd status", on)); !ok(said) {
			return fmt.Errorf("%s says:\n%s", on.Name, said)
		}
		return nil
	}))
}

const renewalSection = "Renew certificates"

func TestRunbookRenewCertificates(t *testing.T) {
	t.Parallel()
	o, f := newOperator(t), newCluster(t)
	files := o.home + "/etc/pki/"
	for _, name := range []string{"a", "b"} {
		add(t, f, name, "--peer-ca-file", o.home+"/clawd-ca/ca.crt",
			"--peer-cert-file", files+name+".crt", "--peer-key-file", files+name+".key")
	}
	nodes := f.Nodes()
	o.shell("clawd ca init && for n in a b; do clawd ca issue $n --out pki --valid 48h; done && mkdir etc && cp -r pki etc", nodes[0])
	must(t, f.StartAll(within(t, patience)))
	const warning = "warning  certificate: the peer certificate expires at"
	for _, n := range nodes {
		o.untilStatus(n, func(said string) bool { return strings.Contains(said, warning) })
		for _, block := range o.blocks[renewalSection] {
			o.repeat(block, n, n.Name)
		}
		o.untilStatus(n, func(said string) bool { return !strings.Contains(said, warning) })
		expiry, err := n.Metric(within(t, patience), `clawd_certificate_expiry_timestamp_seconds{certificate="peer"}`)
		if left := time.Until(time.Unix(int64(expiry), 0)); err != nil || left < 364*24*time.Hour {
			t.Errorf("%s: %v are left, %v", n.Name, left, err)
		}
	}
	// A restart makes new connections, which use the new certificates.
	must(t, nodes[1].Stop())
	must(t, nodes[1].Start(within(t, patience)))
	putPolicy(t, unlimited("unlimited", "load", ratelimit.Sync), nodes...)
}
