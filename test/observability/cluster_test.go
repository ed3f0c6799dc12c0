//go:build system

package observability

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/net/pki"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
	"github.com/openclaw/clawd/tools/dashboards"
)

func TestMain(m *testing.M) {
	code := m.Run()
	cluster.RemoveBinary()
	os.Exit(code)
}

// patience bounds a test that takes half a minute on an idle machine.
const patience = 10 * time.Minute

// rightlySilent lists the queries that have no result on a healthy cluster.
var rightlySilent = map[string]string{
	"Longest GC pause":  "a young node has collected no garbage yet",
	"Calls that failed": "no call fails",
	"Starts of nodes":   "no node was started again",
	"Block cache hits":  "the store of a young node is in memory tables: no block is read",
}

// TestARealPrometheusAnswersEveryQuestion tests the whole chain: nodes, load, scraping with the committed configuration,
// rules and panels.
func TestARealPrometheusAnswersEveryQuestion(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	traces := newCollector(t)
	f, edge := startCluster(t, ctx, "--otlp-endpoint", traces.url, "--access-log", "0.1")
	stop := underLoad(ctx, t, f)
	p := startPrometheus(t, ctx, f)

	var all []question
	for _, q := range panelQuestions(t) {
		all = append(all, question{q.where, chosen(q.expr)})
	}
	for _, r := range rules(t) {
		if r.Record != "" {
			all = append(all, question{r.Record, r.Record})
		}
	}
	// Under load, every query eventually has a result.
	silent := all
	err := cluster.Until(ctx, func(ctx context.Context) error {
		var still []question
		for _, q := range silent {
			answered, err := p.answers(ctx, q.expr)
			if err != nil {
				t.Fatalf("%s: %v", q.where, err)
			}
			if !answered {
				still = append(still, q)
			}
		}
		silent = still
		for _, q := range silent {
			if !excused(q.where) {
				return fmt.Errorf("%d questions without an answer, the first is %s: %s", len(silent), q.where, q.expr)
			}
		}
		return nil
	})
	p.noLineIsOf(t, ctx, edge)
	topWorks(t, ctx, f)
	traces.getsSpans(t, ctx, f)
	stop()
	if err != nil {
		t.Error(err)
	}
	for _, q := range silent {
		if !excused(q.where) {
			t.Errorf("no answer: %s: %s", q.where, q.expr)
			continue
		}
		t.Logf("rightly silent: %s", q.where)
	}
	t.Logf("%d questions, %d of them rightly silent", len(all), len(silent))
	p.rulesAreWell(t, ctx)
	metricsExist(t, ctx, f, p)
	metricsAreWellFormed(t, ctx, f)
	tableIsTrue(t, ctx, f)
}

func excused(where string) bool {
	for title := range rightlySilent {
		if strings.Contains(where, title) {
			return true
		}
	}
	return false
}

// noLineIsOf checks that no panel has a series for each edge node, because a hundred of them would make it unreadable.
func (p *prometheus) noLineIsOf(t *testing.T, ctx context.Context, edge *cluster.Node) {
	t.Helper()
	for _, q := range panelQuestions(t) {
		list, err := p.query(ctx, chosen(q.expr))
		must(t, err)
		if !strings.HasPrefix(q.expr, "topk(") && slices.ContainsFunc(list, func(s sample) bool { return s.Metric["instance"] == edge.HTTP }) {
			t.Errorf("%s has a series for each edge node: %s", q.where, q.expr)
		}
	}
}

// startCluster starts three full nodes and an edge node.
func startCluster(t *testing.T, ctx context.Context, flags ...string) (_ *cluster.Cluster, edge *cluster.Node) {
	t.Helper()
	bin, err := cluster.Binary()
	must(t, err)
	f := cluster.New(bin, t.TempDir(), flags...)
	t.Cleanup(func() {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			for _, n := range f.Nodes() {
				t.Logf("%s said:\n%s", n.Name, n.Log())
			}
		}
	})
	ca, err := pki.NewAuthority("clawd", time.Now(), pki.DefaultAuthorityLife)
	must(t, err)
	dir := t.TempDir()
	must(t, pki.AuthorityFiles(dir).Create(&ca.Pair))
	add := func(name string, own ...string) *cluster.Node {
		pair, err := ca.Issue(pki.Request{Name: name, Purpose: pki.ForNode, Node: pki.NewNodeID(), Life: pki.DefaultLife}, time.Now())
		must(t, err)
		files := pki.FilesOf(dir, name)
		must(t, files.Create(pair))
		own = append(own, "--peer-ca-file", pki.AuthorityFiles(dir).Cert, "--peer-cert-file", files.Cert, "--peer-key-file", files.Key)
		n, err := f.Add(name, own...)
		must(t, err)
		return n
	}
	backups := t.TempDir()
	for _, name := range []string{"a", "b", "c"} {
		add(name, "--backup-to", backups, "--redis-addr", "127.0.0.1:0") // so that the metrics of gateways exist
	}
	must(t, f.StartAll(ctx))
	edge = add("edge", "--role", "edge")
	must(t, edge.Start(ctx))
	return f, edge
}

// underLoad uses every part of clawd until the returned function is called.
func underLoad(ctx context.Context, t *testing.T, f *cluster.Cluster) (stop func()) {
	t.Helper()
	c := f.Nodes()[0].Client
	_, err := c.Policies.Put(ctx, client.Policy{Name: "pooled", Match: "pooled:*", Capacity: 100, RefillRate: ratelimit.Whole(50), IntervalSeconds: ratelimit.Whole(1), Pool: "llm"})
	must(t, err)
	_, err = c.Policies.Put(ctx, client.Policy{Name: "adaptive", Match: "adaptive:*", Capacity: 100, RefillRate: ratelimit.Whole(10), IntervalSeconds: ratelimit.Whole(1), MinRate: ratelimit.Whole(5), MaxRate: ratelimit.Whole(50)})
	must(t, err)
	_, err = c.Pools.Put(ctx, client.Pool{Name: "llm", CapacityPerSecond: ratelimit.Whole(1000), HardMax: ratelimit.Whole(2000)})
	must(t, err)
	_, err = c.Policies.Put(ctx, client.Policy{Name: "trial", Capacity: 1, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1), Terms: ratelimit.Terms{Shadow: true}})
	must(t, err)
	_, err = c.Tenants.Put(ctx, "default", client.Quota{KVBytes: 1 << 40}) // quotas are exported only if they are set
	must(t, err)
	_, err = c.Prices.Put(ctx, client.Price{Model: "m", Currency: "USD", InputPerMillion: 3_000_000_000, OutputPerMillion: 15_000_000_000})
	must(t, err)
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		f.Offer(ctx, cluster.Load{Nodes: f.Nodes(), PerSecond: 150, Agents: []string{"support", "research", "pooled:1", "pooled:2", "adaptive:1", "trial"}, Tokens: 20, Seed: 1})
	})
	wg.Go(func() { // all other calls, ten times per second
		tick := time.NewTicker(100 * time.Millisecond)
		defer tick.Stop()
		for i := 0; ; i++ {
			n := f.Nodes()[i%len(f.Nodes())]
			useAll(ctx, n.Client, i)
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

// useAll makes the calls that the load does not. It ignores errors, which occur at the end of the test.
func useAll(ctx context.Context, c *client.Client, i int) {
	e := client.UsageEvent{EventID: fmt.Sprint("event", i/2), Agent: "support", Model: "m"} // every second event is a duplicate
	e.InputTokens = 1000
	_, _ = c.Usage.Record(ctx, e)
	_, _ = c.Agents.Refund(ctx, "support", 1)
	_, _ = c.KV.Increment(ctx, "counter", 1)
	_, _ = c.KV.Put(ctx, fmt.Sprint("key", i%10), []byte("value"), client.PutOptions{})
	_, _ = c.Pools.Put(ctx, client.Pool{Name: "gpu", Upstream: "own"})
	_, _ = c.Pools.Get(ctx, "gpu", 0) // its deciding node then keeps a queue
	_, _ = c.Pools.Feedback(ctx, client.FeedbackReport{Pool: "llm", Requests: 100, Errors: 1, LatencyMSSum: 4000, WindowSeconds: 0.1})
}

// prometheus is a real Prometheus process.
type prometheus struct{ url string }

// startPrometheus runs Prometheus with the committed file-based job and rules, and with intervals of one or two seconds.
func startPrometheus(t *testing.T, ctx context.Context, f *cluster.Cluster) *prometheus {
	t.Helper()
	return startPrometheusFor(t, ctx, map[string][]*cluster.Node{"clawd": f.Nodes()})
}

// startPrometheusFor scrapes the nodes of several clusters, each under the name of a job.
func startPrometheusFor(t *testing.T, ctx context.Context, jobs map[string][]*cluster.Node) *prometheus {
	t.Helper()
	dir := t.TempDir()
	content, err := os.ReadFile(filepath.Join(root, "deploy/prometheus/prometheus.yml"))
	must(t, err)
	var config map[string]any
	must(t, yaml.Unmarshal(content, &config))
	config["global"] = map[string]any{"scrape_interval": "2s", "scrape_timeout": "2s", "evaluation_interval": "1s"}
	config["scrape_configs"] = config["scrape_configs"].([]any)[:1] // the job by file
	rulesPath, err := filepath.Abs(filepath.Join(root, dashboards.Rules))
	must(t, err)
	config["rule_files"] = []string{rulesPath}
	var groups []map[string]any
	for job, nodes := range jobs {
		var addrs []string
		for _, n := range nodes {
			addrs = append(addrs, n.HTTP)
		}
		groups = append(groups, map[string]any{"targets": addrs, "labels": map[string]string{"job": job}})
	}
	targets, err := json.Marshal(groups)
	must(t, err)
	must(t, os.MkdirAll(filepath.Join(dir, "targets"), 0o750))
	must(t, os.WriteFile(filepath.Join(dir, "targets/clawd.yml"), targets, 0o600))
	out, err := yaml.Marshal(config)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "prometheus.yml"), out, 0o600))

	addr, err := process.FreeAddr()
	must(t, err)
	process, err := process.Start(process.Command{
		Argv: []string{needed(t, "prometheus"), "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address=" + addr, "--log.level=warn"},
		Dir:  dir, Log: filepath.Join(dir, "log"),
	})
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("prometheus said:\n%s", process.Log())
		}
		must(t, process.Stop())
	})
	p := &prometheus{"http://" + addr}
	must(t, cluster.Until(ctx, func(ctx context.Context) error {
		_, err := p.query(ctx, "up")
		return err
	}))
	return p
}

// sample is one series of an answer.
type sample struct {
	Metric map[string]string
	Value  [2]any
}

func (p *prometheus) query(ctx context.Context, expr string) ([]sample, error) {
	var a struct {
		Status, Error string
		Data          struct{ Result []sample }
	}
	if err := p.get(ctx, "/api/v1/query?"+url.Values{"query": {expr}}.Encode(), &a); err != nil {
		return nil, err
	}
	if a.Status != "success" {
		return nil, fmt.Errorf("%s: %s", expr, a.Error)
	}
	return a.Data.Result, nil
}

func (p *prometheus) get(ctx context.Context, path string, into any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url+path, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return json.NewDecoder(resp.Body).Decode(into)
}

// answers reports whether an expression has at least one number.
func (p *prometheus) answers(ctx context.Context, expr string) (bool, error) {
	list, err := p.query(ctx, expr)
	if err != nil {
		return false, err
	}
	for _, s := range list {
		if text, _ := s.Value[1].(string); text != "NaN" && text != "" {
			return true, nil
		}
	}
	return false, nil
}

// ofTheMachine lists the alerts that a busy or nearly full machine fires even if the cluster is healthy.
var ofTheMachine = []string{"ClawdDiskFillingUp", "ClawdDiskFull", "ClawdNodeDegraded", "ClawdFlushSlow", "ClawdWriteStalls", "ClawdDecisionsSlow", "ClawdFewDescriptors"}

// rulesAreWell checks that Prometheus evaluates all rules without an error, and that a healthy cluster fires no alert.
func (p *prometheus) rulesAreWell(t *testing.T, ctx context.Context) {
	t.Helper()
	var a struct {
		Data struct {
			Groups []struct {
				Rules []struct{ Name, Health, LastError, State string }
			}
		}
	}
	must(t, cluster.Until(ctx, func(ctx context.Context) error { // each has been evaluated
		a.Data.Groups = nil
		err := p.get(ctx, "/api/v1/rules", &a)
		for _, g := range a.Data.Groups {
			for _, r := range g.Rules {
				if r.Health == "unknown" {
					err = errors.Join(err, fmt.Errorf("%s was not evaluated yet", r.Name))
				}
			}
		}
		return err
	}))
	seen := 0
	for _, g := range a.Data.Groups {
		for _, r := range g.Rules {
			seen++
			if r.Health != "ok" || r.LastError != "" {
				t.Errorf("rule %s: %s %s", r.Name, r.Health, r.LastError)
			}
			if r.State == "firing" && !slices.Contains(ofTheMachine, r.Name) {
				t.Errorf("%s fires for a healthy cluster", r.Name)
			}
		}
	}
	if want := len(rules(t)); seen != want {
		t.Errorf("Prometheus has %d rules of %d", seen, want)
	}
}

// metricsExist checks that each metric in a query comes from a node, a recording rule or Prometheus itself.
func metricsExist(t *testing.T, ctx context.Context, f *cluster.Cluster, p *prometheus) {
	t.Helper()
	there := map[string]bool{"up": true}
	for name := range shown(t, ctx, f) {
		for _, suffix := range []string{"", "_bucket", "_sum", "_count"} {
			there[name+suffix] = true
		}
	}
	for _, r := range rules(t) {
		there[r.Record] = true
	}
	for _, q := range allQuestions(t) {
		names := metricsOf(q.expr)
		if len(names) == 0 {
			t.Errorf("%s names no metric: %s", q.where, q.expr)
		}
		for _, name := range names {
			if !there[name] {
				t.Errorf("%s: no node shows %s", q.where, name)
			}
		}
	}
	must(t, cluster.Until(ctx, func(ctx context.Context) error { // one scrape may come too late
		n, err := p.query(ctx, "count(up == 1)")
		if err != nil || len(n) != 1 || n[0].Value[1] != "4" {
			return fmt.Errorf("Prometheus scrapes %v (%w), not four nodes", n, err)
		}
		return nil
	}))
}

// metric is a family of /metrics.
type metric struct{ kind, help string }

// shown reads the families that the nodes show.
func shown(t *testing.T, ctx context.Context, f *cluster.Cluster) map[string]metric {
	t.Helper()
	all := map[string]metric{}
	for _, n := range f.Nodes() {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.HTTP+"/metrics", nil)
		must(t, err)
		resp, err := http.DefaultClient.Do(req)
		must(t, err)
		body, err := io.ReadAll(resp.Body)
		must(t, errors.Join(err, resp.Body.Close()))
		for line := range strings.Lines(string(body)) {
			words := strings.SplitN(strings.TrimSpace(line), " ", 4)
			if len(words) < 4 || words[0] != "#" {
				continue
			}
			m := all[words[2]]
			if words[1] == "HELP" {
				m.help = words[3]
			} else {
				m.kind = words[3]
			}
			all[words[2]] = m
		}
	}
	if len(all) < 80 {
		t.Fatalf("only %d metrics", len(all))
	}
	return all
}
