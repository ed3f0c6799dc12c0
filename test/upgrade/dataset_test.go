//go:build system || upgrade

package upgrade

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/node"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/cluster"
)

// A data set is what one release has written, in testdata/VERSION.tar.gz. record_test.go makes it.
// Releases that write two schemas have a second set; see allDataSets.
//
//	a, b, c        the data directories of a cluster: a and b were stopped, and c was killed
//	backup         a backup of a, as a directory or an archive
//	home           a home directory in which clawd run has made one call, from 0.3.0 on
//	recorded.json  the recording below
//
// Budgets renew and keys expire, so the nodes of this test get a clock that continues at the end
// of the recording.
type recording struct {
	Ended time.Time `json:"ended"`
	// Answers has the release's own answer to each of some GET requests.
	Answers map[string]string `json:"answers"`
	// Hold is the ID of the open reservation under the strict budget, from 0.2.0 on.
	Hold string `json:"hold,omitempty"`
	// Episodes are the denials of the agent "denied" at node a, from 0.10.0 on.
	Episodes []wire.Episode `json:"episodes,omitempty"`
	// Traffic has the calls of the policy "watched", which node a has decided, from 0.11.0 on.
	Traffic wire.TrafficCounts `json:"traffic,omitzero"`
}

// The agent "strict" has a strict budget. Each node has allowed a call under it, and a reservation
// is open.
const strictBudget, strictCall, strictHold = 1000, 50, 300

var members = []string{"a", "b", "c"}

// origin says how a data set came about.
type origin struct {
	release
	name string
	// founder is the release that began the cluster. A rolling upgrade has led from it to the
	// release of the set.
	founder release
	// isCompact is false if the cluster has the formats of 0.9.0 or an earlier release.
	isCompact bool
}

// compactRelease is the number of the first release whose new clusters have the compact formats,
// and so schema 6.
const compactRelease = 10

// trafficRelease is the number of the first release that keeps a history of calls.
const trafficRelease = 11

func (o origin) archive() string { return filepath.Join("testdata", o.name+".tar.gz") }

// allDataSets lists a set for each release, and two with schema 5: 0.10.0 has continued a cluster of
// 0.9.0, and 0.11.0 has begun one whose first node did not find its peers.
func allDataSets(t *testing.T) (list []origin) {
	releases := allReleases(t)
	for i, r := range releases {
		list = append(list, origin{release: r, name: r.version, founder: r, isCompact: r.number >= compactRelease})
		switch r.version {
		case "0.10.0":
			list = append(list, origin{release: r, name: r.version + "-schema5", founder: releases[i-1]})
		case "0.11.0":
			list = append(list, origin{release: r, name: r.version + "-schema5", founder: r})
		}
	}
	return list
}

// dataSet is an unpacked copy, which a test may change.
type dataSet struct {
	recording
	origin
	dir string
	now func() time.Time
}

func unpack(t *testing.T, o origin) *dataSet {
	t.Helper()
	d := &dataSet{origin: o, dir: t.TempDir()}
	runIn(t, d.dir, nil, "tar", "-xzf", o.archive(), "-C", d.dir)
	text, err := os.ReadFile(filepath.Join(d.dir, "recorded.json"))
	must(t, err)
	must(t, json.Unmarshal(text, &d.recording))
	age := time.Since(d.Ended) - time.Second
	d.now = func() time.Time { return time.Now().Add(-age) }
	return d
}

// The subtests of one release run in turn: the copies of a node know each other's former addresses.
func TestTheDataOfEachReleaseOpenCompletely(t *testing.T) {
	for _, r := range allDataSets(t) {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			for _, name := range members {
				t.Run("node "+name+" alone", func(t *testing.T) {
					d := unpack(t, r)
					d.compareAnswers(t, d.start(t, name)[0])
				})
			}
			t.Run("backup", func(t *testing.T) {
				d := unpack(t, r)
				must(t, failure(node.RestoreWith(t.Context(), node.RestoreOptions{
					Source: filepath.Join(d.dir, "backup"), DataDir: filepath.Join(d.dir, "restored"),
				})))
				d.compareAnswers(t, d.start(t, "restored")[0])
			})
			if r.number >= 3 {
				t.Run("state of clawd run", func(t *testing.T) { runContinues(t, unpack(t, r)) })
			}
			t.Run("cluster", func(t *testing.T) { clusterContinues(t, unpack(t, r)) })
		})
	}
}

// clusterContinues starts all nodes with this version, as an operator does who skips releases.
func clusterContinues(t *testing.T, d *dataSet) {
	for _, name := range members {
		// The unpacked directories are copies, so the operator must confirm that the originals are gone.
		must(t, os.WriteFile(filepath.Join(d.dir, name, "origin.confirmed"), nil, 0o600))
	}
	clients := d.start(t, members...)
	for _, c := range clients {
		d.compareAnswers(t, c)
	}
	if d.number >= compactRelease {
		if got := episodesOf(t, clients[0]); len(got) == 0 || !slices.Equal(got, d.Episodes) {
			t.Errorf("the episodes are %+v, but were %+v", got, d.Episodes)
		}
	}
	if d.number >= trafficRelease {
		if got := trafficOf(t, clients[1]); got.Denied == 0 || got != d.Traffic {
			t.Errorf("the history of calls has %+v, but had %+v", got, d.Traffic)
		}
	}
	d.repeatEvents(t, clients)
	for _, c := range clients {
		must(t, cluster.Until(within(t), func(ctx context.Context) error {
			return failure(c.KV.WithReplicas("all").Put(ctx, "new", []byte("1"), client.PutOptions{}))
		}))
	}
	if d.Hold == "" {
		return
	}
	const used = 100
	must(t, failure(clients[1].Holds.Settle(t.Context(), d.Hold, used)))
	left := int64(strictBudget - len(members)*strictCall - used)
	must(t, cluster.Until(within(t), func(ctx context.Context) error {
		decision, err := clients[2].Agents.Consume(ctx, "strict", left)
		if err != nil {
			return err
		}
		return decision.Err()
	}))
	for i, c := range clients {
		if decision, err := c.Agents.Consume(t.Context(), "strict", 1); err != nil || decision.Allowed {
			t.Errorf("node %s exceeds the strict budget: %+v, %v", members[i], decision, err)
		}
	}
}

// meteredUsage is the usage of each metered call in these tests.
var meteredUsage = rating.Usage{InputTokens: 10, CachedInputTokens: 3, OutputTokens: 5, Requests: 1}

// repeatEvents reports the metered call of the set again, as a client does that has lost the answer
// to its settlement. The node must find the claim under the key that the release has used.
func (d *dataSet) repeatEvents(t *testing.T, clients []*client.Client) {
	t.Helper()
	repeated := 0
	for path, answer := range d.Answers {
		id, isHold := strings.CutPrefix(path, "/v1/reservations/")
		if !isHold || fromJSON[wire.Hold](t, answer).Agent != "bot-0" {
			continue
		}
		event := client.UsageEvent{EventID: id, Agent: "bot-0", Model: "flat", Usage: meteredUsage}
		if result, err := clients[1].Usage.Record(t.Context(), event); err != nil || !result.Duplicate {
			t.Errorf("the event of the reservation %s gets %+v, %v", id, result, err)
		}
		repeated++
	}
	if repeated == 0 && d.number >= compactRelease {
		t.Error("the set has no metered call")
	}
	d.compareAnswers(t, clients[1])
}

func episodesOf(t *testing.T, c *client.Client) []wire.Episode {
	t.Helper()
	explanation, err := c.Agents.Explain(t.Context(), "denied", 1)
	must(t, err)
	return explanation.Episodes
}

func trafficOf(t *testing.T, c *client.Client) wire.TrafficCounts {
	t.Helper()
	return fromJSON[wire.Traffic](t, get(t, c, "/v1/traffic?policy=watched")).Total
}

// runContinues uses the real clock, so it checks the agent's lifetime total and not its budget.
func runContinues(t *testing.T, d *dataSet) {
	binary, err := cluster.Binary()
	must(t, err)
	home := filepath.Join(d.dir, "home")
	callUnderRun(t, binary, home)
	agent := fromJSON[client.Agent](t, runIn(t, home, nil, binary, "peek", "sh", "--addr", "run", "-o", "json"))
	if used := agent.Consumed - agent.Refunded; used != 2*tokensOfACall {
		t.Errorf("after a call under each version, the agent has used %d tokens", used)
	}
}

// start opens data directories as one cluster, and returns a client for each ready node.
func (d *dataSet) start(t *testing.T, names ...string) (clients []*client.Client) {
	t.Helper()
	var nodes []*node.Node
	var join []string
	for _, name := range names {
		at, err := cluster.OnLoopback(name)
		must(t, err)
		n, err := node.Open(t.Context(), node.Options{
			Name: name, Cluster: clusterName(d.release), DataDir: filepath.Join(d.dir, name), Now: d.now,
			HTTPAddr: at.HTTP, PeerAddr: at.Peer, GossipAddr: at.Gossip, Join: slices.Clone(join),
			PeerSecret: bytes.Repeat([]byte("s"), 32), AdminKeyFile: writeAdminKey(t), SmallStore: true,
			SyncWait: 100 * time.Millisecond, DrainTimeout: time.Second,
			Logger: slog.New(slog.NewTextHandler(t.Output(), nil)).With("node", name),
		})
		must(t, err)
		t.Cleanup(func() { _ = n.Close(context.Background()) }) // a node without its peers cannot hand anything over
		nodes = append(nodes, n)
		join = append(join, at.Gossip)
	}
	for _, n := range nodes {
		select {
		case <-n.Ready():
		case <-within(t).Done():
			t.Fatalf("node %s is not ready", n.Name())
		}
		clients = append(clients, adminClient(t, "http://"+n.HTTPAddr()))
	}
	return clients
}

func clusterName(r release) string { return "data-of-" + strings.ReplaceAll(r.version, ".", "-") }

// adminKey is the same made-up key in every run.
func adminKey(t *testing.T) string {
	t.Helper()
	secret, err := access.NewSecret(strings.NewReader(strings.Repeat("made up ", 32)))
	must(t, err)
	return secret.Reveal()
}

func writeAdminKey(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "admin.key")
	must(t, os.WriteFile(file, []byte(adminKey(t)), 0o600))
	return file
}

func adminClient(t *testing.T, url string) *client.Client {
	t.Helper()
	c, err := client.New(url, client.Options{APIKey: adminKey(t), Timeout: time.Minute})
	must(t, err)
	return c
}

// get returns the body of a successful answer, and otherwise the status.
func get(t *testing.T, c *client.Client, path string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(within(t), http.MethodGet, c.BaseURL()+path, nil)
	must(t, err)
	r.Header.Set("Authorization", "Bearer "+adminKey(t))
	resp, err := http.DefaultClient.Do(r)
	must(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must(t, err)
	if resp.StatusCode != http.StatusOK {
		return resp.Status
	}
	return string(body)
}

func (d *dataSet) compareAnswers(t *testing.T, c *client.Client) {
	t.Helper()
	for path, was := range d.Answers {
		for _, difference := range differences(path+" ", decode(was), decode(get(t, c, path))) {
			t.Error(difference)
		}
	}
}

// decode returns a text that is not JSON unchanged.
func decode(text string) (v any) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&v) != nil {
		return text
	}
	return v
}

// transient are the members of answers that depend on the time, or on the node that answers.
var transient = []string{
	"node", "origins", "staleness_ms", "reset_ms", "next_token_ms", "forecast", "exhausted_at",
	"overshoot_bound",               // an estimate from the recent rates of peers, which falls and rises with the time
	"would_allow", "retry_after_ms", // a node without its peers has no rights to a strict limit
}

// differences compares two answers. The later one may have further members.
func differences(path string, was, is any) (lines []string) {
	switch was := was.(type) {
	case map[string]any:
		object, _ := is.(map[string]any)
		for name, value := range was {
			if !slices.Contains(transient, name) {
				lines = append(lines, differences(path+"."+name, value, object[name])...)
			}
		}
		return lines
	case []any:
		list, _ := is.([]any)
		if len(list) != len(was) {
			return []string{fmt.Sprintf("%s has %d elements, but had %d", path, len(list), len(was))}
		}
		for i := range was {
			lines = append(lines, differences(fmt.Sprintf("%s[%d]", path, i), was[i], list[i])...)
		}
		return lines
	}
	// Since 0.2.0, a version also names its writer.
	isLongerTag := strings.HasSuffix(path, ".etag") && strings.HasPrefix(fmt.Sprint(is), strings.TrimSuffix(fmt.Sprint(was), `"`)+"-")
	if was != is && !isLongerTag {
		return []string{fmt.Sprintf("%s is %.80v, but was %.80v", path, is, was)}
	}
	return nil
}

// tokensOfACall are the tokens that each answer of mockProvider reports. They cost one cent.
const tokensOfACall = 1030

func mockProvider(t *testing.T) (url string) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"model":"gpt-4o","usage":{"prompt_tokens":40,"completion_tokens":990}}`)
	}))
	t.Cleanup(provider.Close)
	return provider.URL
}

// callUnderRun makes one call of the agent "sh" under clawd run.
func callUnderRun(t *testing.T, binary, home string) {
	t.Helper()
	environment := []string{"OPENAI_BASE_URL=" + mockProvider(t) + "/v1", "OPENAI_API_KEY=made-up"}
	const call = `curl -sf "$OPENAI_BASE_URL/chat/completions" -H "Authorization: Bearer $OPENAI_API_KEY" ` +
		`-H 'Content-Type: application/json' -d '{"model":"gpt-4o","max_tokens":1000,"messages":[]}'`
	runIn(t, home, environment, binary, "run", "--agent", "sh", "--budget", "1/month", "--", "sh", "-c", call)
}
