//go:build upgrade

package upgrade

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/cluster"
)

// The third release writes each format that it added: top-ups, an amended event, scoped keys, sets, expiries and the archive of a
// backup. This version reads them from the data directory and from the archive.
func TestDataOfTheThirdReleaseOpensCompletely(t *testing.T) {
	forReleases(t, topUpsAndSetsOpen, thirdRelease, fourthRelease, fifthRelease, sixthRelease, seventhRelease, lastRelease)
}

func topUpsAndSetsOpen(t *testing.T, release string) {
	before, now := binaries(t, release)
	f := cluster.New(now, t.TempDir())
	ctx := within(t)
	t.Cleanup(func() { end(t, f) })
	admin, err := access.NewSecret(rand.Reader)
	must(t, err)
	keyFile := filepath.Join(t.TempDir(), "admin.key")
	must(t, os.WriteFile(keyFile, []byte(admin.Reveal()), 0o600))
	n, err := f.Add("a", "--admin-key-file", keyFile)
	must(t, err)
	n.SetBinary(before)
	must(t, n.Start(ctx))
	withKey := func(key string) *client.Client {
		c, err := client.New(n.Client.BaseURL(), client.Options{APIKey: key})
		must(t, err)
		return c
	}

	c := withKey(admin.Reveal())
	n.Client = c
	billUsage(t, n)
	must(t, failure(c.Usage.Amend(ctx, "4", fromJSON[client.Quantities](t, `{"input_tokens":7}`), "miscounted")))
	scoped, err := c.Keys.Create(ctx, fromJSON[client.NewAPIKey](t, `{"role":"consumer","agents":["member-*"]}`))
	must(t, err)
	for _, policy := range []string{
		`{"name":"team","limits":[{"name":"month","capacity":1000,"window":{"unit":"month"}}]}`,
		`{"name":"members","match":"member-*","parent":"team"}`,
	} {
		must(t, failure(c.Policies.Put(ctx, fromJSON[client.Policy](t, policy))))
	}
	must(t, failure(c.Budgets.TopUp(ctx, client.TopUpRequest{ID: "once", Owner: "team", Amount: "500"})))
	must(t, failure(withKey(scoped.Key).Agents.Consume(ctx, "member-1", 300)))
	must(t, failure(c.KV.AddWithTTL(ctx, "set", 2*time.Hour, "z", "x")))
	must(t, failure(c.KV.IncrementWithTTL(ctx, "window", 3, time.Hour)))

	state := func() string {
		statement, err := c.Usage.OfTenant(ctx, client.StatementOptions{From: time.Now().AddDate(0, 0, -3)})
		must(t, err)
		budgets, err := c.Budgets.List(ctx, client.BudgetOptions{Policy: "team"})
		must(t, err)
		if len(budgets.Budgets) != 1 || fmt.Sprint(budgets.Budgets[0].Left) != "1200" {
			t.Errorf("the team has %+v, want 1200 tokens left", budgets.Budgets)
		}
		keys, err := c.KV.List(ctx, client.KeyListOptions{})
		must(t, err)
		members, err := c.KV.Members(ctx, "set")
		must(t, err)
		_, outside := withKey(scoped.Key).Agents.Get(ctx, "another")
		_, inside := withKey(scoped.Key).Agents.Get(ctx, "member-1")
		return comparableJSON(t, statement.Items, keys, members, outside == nil, inside == nil)
	}
	want := state()
	archive := filepath.Join(t.TempDir(), "backup.tar")
	body, err := c.BackupArchive(ctx)
	must(t, err)
	content, err := io.ReadAll(body)
	must(t, err)
	must(t, body.Close())
	must(t, os.WriteFile(archive, content, 0o600))

	must(t, n.Stop())
	n.SetBinary(now)
	must(t, n.Start(ctx))
	if got := state(); got != want {
		t.Errorf("after the upgrade:\n%s\nbefore:\n%s", got, want)
	}

	must(t, n.Stop())
	n.SetDataDir(filepath.Join(t.TempDir(), "restored"))
	runIn(t, t.TempDir(), nil, now, "restore", archive, "--data-dir", n.DataDir())
	must(t, n.Start(ctx))
	if got := state(); got != want {
		t.Errorf("after the restoration:\n%s\nbefore:\n%s", got, want)
	}
}

// runIn runs a command of clawd with a home directory of its own, and returns its standard output.
func runIn(t *testing.T, home string, environment []string, binary string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(within(t), binary, args...)
	cmd.Env = append([]string{"HOME=" + home, "PATH=" + os.Getenv("PATH")}, environment...)
	var log strings.Builder
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("clawd %s: %v\n%s%s", strings.Join(args, " "), err, out, &log)
	}
	return string(out)
}

func TestARunContinuesTheSpendingOfEarlierReleases(t *testing.T) {
	forReleases(t, runContinues, thirdRelease, fourthRelease, fifthRelease, sixthRelease, seventhRelease, lastRelease)
}

func runContinues(t *testing.T, release string) {
	before, now := binaries(t, release)
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"model":"gpt-4o","usage":{"prompt_tokens":40,"completion_tokens":990}}`) // one cent
	}))
	defer provider.Close()
	home := t.TempDir()
	environment := []string{"OPENAI_BASE_URL=" + provider.URL + "/v1", "OPENAI_API_KEY=made-up"}
	const call = `curl -sf "$OPENAI_BASE_URL/chat/completions" -H "Authorization: Bearer $OPENAI_API_KEY" ` +
		`-H 'Content-Type: application/json' -d '{"model":"gpt-4o","max_tokens":1000,"messages":[]}'`
	for _, binary := range []string{before, now} {
		runIn(t, home, environment, binary, "run", "--budget", "1/month", "--", "sh", "-c", call)
	}
	var list client.BudgetList
	must(t, json.Unmarshal([]byte(runIn(t, home, nil, now, "budget", "list", "--addr", "run", "-o", "json")), &list))
	if len(list.Budgets) != 1 || fmt.Sprint(list.Budgets[0].Left) != "0.98" {
		t.Errorf("after a call of one cent under each version: %+v", list.Budgets)
	}
}

func TestEdgeNodesAndHomesOfEarlierReleasesWorkWithThisVersion(t *testing.T) {
	forReleases(t, edgeNodesWork, thirdRelease, fourthRelease, fifthRelease, sixthRelease, seventhRelease, lastRelease)
}

func edgeNodesWork(t *testing.T, release string) {
	before, now := binaries(t, release)
	for name, versions := range map[string][2]string{"old edge node": {now, before}, "old home": {before, now}} {
		t.Run(name, func(t *testing.T) {
			f := cluster.New(now, t.TempDir())
			t.Cleanup(func() { end(t, f) })
			home, err := f.Add("home")
			must(t, err)
			home.SetBinary(versions[0])
			must(t, home.Start(within(t)))
			edge, err := f.Add("edge", "--role", "edge")
			must(t, err)
			edge.SetBinary(versions[1])
			must(t, edge.Start(within(t)))
			must(t, failure(edge.Client.Agents.Consume(t.Context(), "bot", 5)))
			must(t, cluster.Until(within(t), func(ctx context.Context) error {
				n, err := home.Consumed(ctx, "bot")
				if err == nil && n != 5 {
					err = fmt.Errorf("the home has %d of 5 tokens", n)
				}
				return err
			}))
			must(t, edge.Stop())
		})
	}
}
