//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

// Each program consumes 5 tokens, and settles a reservation of 500 tokens with 70.
const (
	tokensOfAProgram = 75

	pythonProgram = `
from openclaw_rating import OpenClawClient, TokenBucket
with OpenClawClient(timeout=60) as client:
    bucket = TokenBucket(client=client)
    assert bucket.consume("python", tokens=5)
    with bucket.reserve("python", 500) as hold:
        hold.use(70)
    assert not bucket.consume("python", tokens=9950)
`
	typeScriptProgram = `
import { OpenClawClient, TokenBucket } from "./dist/index.js";
const client = new OpenClawClient({ baseUrl: process.env.CLAWD_ADDR, timeoutMs: 60_000, onUnavailable: "raise" });
const bucket = new TokenBucket(client);
if (!(await bucket.consume("typescript", 5))) process.exit(3);
await (await bucket.reserve("typescript", 500)).settle(70);
if (await bucket.consume("typescript", 9950)) process.exit(4);
`
)

// oldestClientRelease is the number of the first release whose clients must work with this version.
const oldestClientRelease = 11

// The command line of a release is built on that release's Go client.
func TestTheClientsOfSupportedReleasesWorkWithThisVersion(t *testing.T) {
	root, err := filepath.Abs("../..")
	must(t, err)
	prepare := exec.CommandContext(t.Context(), "sh", "-ec", "sdk/python/scripts/venv.sh >&2; sdk/typescript/scripts/install.sh")
	prepare.Dir = root
	prepare.Stderr = t.Output()
	nodeDirectory, err := prepare.Output()
	must(t, err)
	nodeJS := filepath.Join(strings.TrimSpace(string(nodeDirectory)), "node")

	forReleasesSince(t, oldestClientRelease, func(t *testing.T, r release) {
		before, now := binaries(t, r)
		f, source := cluster.New(now, t.TempDir()), t.TempDir()
		t.Cleanup(func() { end(t, f) })
		n, err := f.Add("a")
		must(t, err)
		must(t, n.Start(within(t)))
		must(t, ask(t.Context(), n, "PUT /v1/policies/all", `{"match":"*","capacity":10000,"window":{"unit":"month"}}`))
		environment := []string{"CLAWD_ADDR=" + n.Client.BaseURL()}
		shell := func(script string, args ...string) {
			runIn(t, source, environment, "sh", append([]string{"-ec", "cd; " + script, "sh"}, args...)...)
		}
		shell(`git -C "$1" archive "$2" sdk | tar -x`, root, r.commit)

		shell(`"$1" consume cli --tokens 75`, before)
		shell(`PYTHONPATH=sdk/python/src "$1/sdk/python/.venv/bin/python" -c "$2"`, root, pythonProgram)
		shell(`cd sdk/typescript; ln -s "$1/sdk/typescript/node_modules" .
			PATH=$(dirname "$2"):$PATH node_modules/.bin/tsc -p tsconfig.build.json --noCheck
			"$2" --input-type=module -e "$3"`, root, nodeJS, typeScriptProgram)
		callThroughSidecar(t, before, n)
		want := map[string]int64{"cli": tokensOfAProgram, "python": tokensOfAProgram, "typescript": tokensOfAProgram, "sidecar": tokensOfACall}
		for agent, tokens := range want {
			must(t, cluster.Until(within(t), func(ctx context.Context) error {
				got, err := n.Consumed(ctx, agent)
				if err == nil && got != tokens {
					err = fmt.Errorf("%s has consumed %d tokens, want %d", agent, got, tokens)
				}
				return err
			}))
		}
	})
}

func callThroughSidecar(t *testing.T, binary string, n *cluster.Node) {
	addr, err := process.FreeAddr()
	must(t, err)
	dir := t.TempDir()
	argv := []string{
		"env", "-i", "HOME=" + dir, "PATH=" + os.Getenv("PATH"), binary, "sidecar", "--addr", n.Client.BaseURL(),
		"--listen", addr, "--agent", "sidecar", "--model", "openai=" + mockProvider(t),
	}
	sidecar, err := process.Start(process.Command{Argv: argv, Dir: dir, Log: filepath.Join(dir, "log")})
	must(t, err)
	t.Cleanup(func() {
		must(t, sidecar.Kill())
		t.Log(sidecar.Log())
	})
	must(t, cluster.Until(within(t), func(ctx context.Context) error {
		call := strings.NewReader(`{"model":"gpt-4o","max_tokens":1000,"messages":[]}`)
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/openai/v1/chat/completions", call)
		must(t, err)
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Authorization", "Bearer made-up")
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			return err // it does not listen yet
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("the sidecar answers %s", resp.Status)
		}
		return nil
	}))
}
