//go:build system && accidents

package ledger

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/netns"
	"github.com/openclaw/clawd/test/process"
)

// unprovoked are the alerts that no drill raises. Only the unit tests of the rules cover them.
var unprovoked = map[string]string{
	"ClawdPanics":      "it needs a bug in a handler",
	"ClawdWriteStalls": "it needs a disk that is fast for the log and slow for the tables",
}

// drill is a site whose nodes a real Prometheus watches.
type drill struct {
	*site
	prometheus string
	alerts     []string // that the drill must raise
}

var drills = []struct {
	name   string
	run    func(*drill)
	alerts string
}{
	{"lost node", (*drill).loseNode, "NodeDown PeerSilent RightsUnusable RightsUndivided RightsLost"},
	{"lost rows", (*drill).loseRows, "RowsWereMissing NodeDegraded RestartsOften"},
	{"full disk", (*drill).fillDisk, "DiskFillingUp DiskFull NotDurable ErrorBudgetBurnsFast ErrorBudgetBurnsSlowly BackupOld"},
	{"slow disk", (*drill).slowDisk, "FlushSlow DecisionsSlow"},
	{"slow node", (*drill).starveNode, "NodeBehind"},
	{"clients", (*drill).misuse, "MostlyDenied UsageConflicts RedisClientRefused StrangeMessages ModelNotTrusted FewDescriptors"},
	{"settings", (*drill).misconfigure, "ClockSkew VersionsMixed ClusterSplit NotCompared"},
	{"cut off", (*drill).cutOff, "EdgeCutOff CertificateExpiresSoon CertificateExpiring"},
	{"wrong limit", (*drill).lowerLimit, "AgentsLockedOut EnforcementOff"},
	{"revoked key", (*drill).revokeKey, "EndedKeyInUse EndedKeyStopsAllCalls"},
}

// The rules are those that we ship, without their waiting times.
func TestEachAlertFiresOnRealNodes(t *testing.T) {
	rules, err := os.ReadFile("../../deploy/prometheus/clawd.rules.yml")
	must(t, err)
	rules = regexp.MustCompile(`(?m)^ *(for|interval): .*\n`).ReplaceAll(rules, nil)
	var raised []string
	for _, c := range drills {
		raised = append(raised, strings.Fields(c.alerts)...)
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, clawd(t), 1, []string{"a", "b", "c"}, "--audit-interval=3s", "--insecure")
			d := &drill{site: s, alerts: strings.Fields(c.alerts)}
			_, err := d.Add("d")
			must(t, err)
			d.watch(rules)
			d.work()
			c.run(d)
			if len(d.alerts) > 0 {
				t.Errorf("the drill has not waited for %v", d.alerts)
			}
		})
	}
	for _, match := range regexp.MustCompile(`alert: (Clawd(\w+))`).FindAllStringSubmatch(string(rules), -1) {
		if why := unprovoked[match[1]]; why != "" {
			t.Logf("NOT RAISED: %s: %s", match[1], why)
		} else if !slices.Contains(raised, match[2]) {
			t.Errorf("no drill raises %s", match[1])
		}
	}
}

func (d *drill) background(argv ...string) *process.Process {
	p, err := process.Start(process.Command{Argv: argv, Log: filepath.Join(d.t.TempDir(), "log")})
	must(d.t, err)
	d.t.Cleanup(func() { _ = p.Kill() })
	return p
}

func (d *drill) freeAddr() string {
	addr, err := process.FreeAddr()
	must(d.t, err)
	return addr
}

// watch starts Prometheus, and checks that the healthy cluster raises none of the drill's alerts. The
// spare node has a job of another name, since it is down until a drill needs it.
func (d *drill) watch(rules []byte) {
	dir, n := d.t.TempDir(), d.Nodes()
	config := fmt.Sprintf(`global: {scrape_interval: 3s, evaluation_interval: 2s}
rule_files: [rules.yml]
scrape_configs:
- {job_name: clawd, static_configs: [{targets: [%q, %q, %q]}]}
- {job_name: spare, static_configs: [{targets: [%q]}]}
`, n[0].HTTP, n[1].HTTP, n[2].HTTP, n[3].HTTP)
	must(d.t, os.WriteFile(filepath.Join(dir, "rules.yml"), rules, 0o600))
	must(d.t, os.WriteFile(filepath.Join(dir, "config.yml"), []byte(config), 0o600))
	d.prometheus = d.freeAddr()
	d.background("prometheus", "--config.file", filepath.Join(dir, "config.yml"), "--storage.tsdb.path", dir, "--web.listen-address", d.prometheus)
	d.until(func(ctx context.Context) error { return d.holds(ctx, `count(sum_over_time(up[1m]) > 1) == 3`) })
	d.until(func(ctx context.Context) error {
		return d.holds(ctx, "absent("+firing(d.alerts...)+")")
	})
}

// firing returns the query for some alerts. Only the spare node gets a disk of its own. The other
// nodes report the disk of the host, which may really be filling up.
func firing(alerts ...string) string {
	return `ALERTS{alertname=~"Clawd(` + strings.Join(alerts, "|") + `)"} unless ALERTS{alertname="ClawdDiskFillingUp",job="clawd"}`
}

func send(ctx context.Context, address, contentType, body string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", contentType)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	return string(answer), err
}

// holds returns an error unless a query has a result.
func (d *drill) holds(ctx context.Context, query string) error {
	answer, err := send(ctx, d.prometheus+"/api/v1/query", "application/x-www-form-urlencoded", "query="+query)
	if err == nil && !strings.Contains(answer, `"value"`) {
		return fmt.Errorf("%s has no result: %s", query, answer)
	}
	return err
}

// expect repeats an action, which may be nil, until each of some alerts has fired.
func (d *drill) expect(alerts string, action func(context.Context)) {
	d.t.Helper()
	for alert := range strings.FieldsSeq(alerts) {
		d.until(func(ctx context.Context) error {
			if action != nil {
				action(ctx)
			}
			return d.holds(ctx, firing(alert))
		})
		d.alerts = slices.DeleteFunc(d.alerts, func(other string) bool { return other == alert })
	}
}

func (d *drill) expectEnd(alert string) {
	d.t.Helper()
	d.until(func(ctx context.Context) error { return d.holds(ctx, "absent("+firing(alert)+")") })
}

func (d *drill) restart(n *cluster.Node, flags ...string) {
	d.t.Helper()
	must(d.t, n.Stop())
	must(d.t, n.Launch(flags...))
	must(d.t, n.WaitReady(within(d.t)))
}

func consuming(n *cluster.Node, agent string, tokens int64) func(context.Context) {
	return func(ctx context.Context) { _, _ = n.Client.Agents.Consume(ctx, agent, tokens) }
}

func (d *drill) loseNode() {
	a, c, spare := d.Nodes()[0], d.Nodes()[2], d.Nodes()[3]
	d.route(c, false)
	must(d.t, c.Kill())
	d.expect("NodeDown RightsUnusable PeerSilent", func(context.Context) { d.spend(1) })
	d.start(spare)
	d.expect("RightsUndivided", nil)
	command(d.t, nil, "members", "forget", "c", "--addr", a.HTTP)
	d.expect("RightsLost", nil)
	d.expectEnd("RightsUndivided")
	command(d.t, nil, "members", "forget", "c", "--accept-risk", "--addr", a.HTTP)
	d.expectEnd("RightsLost")
	d.expectEnd("PeerSilent")
	d.spendAll()
}

// loseRows gives a node a lost row, which the check repairs, and a wrong total, which needs a rebuild.
func (d *drill) loseRows() {
	a, c := d.Nodes()[0], d.Nodes()[2]
	d.spend(1)
	d.stop(c)
	store, err := storage.OpenPebble(filepath.Join(c.DataDir(), "store"), storage.Options{})
	must(d.t, err)
	batch := storage.NewBatch()
	must(d.t, store.Cells(crdt.KindCounter, "", "", func(key string, cell *storage.Cell) bool {
		if strings.Contains(key, "traffic") {
			cell.Total = cell.Total.Add(crdt.Delta{Consumed: 1})
			batch.PutCell(crdt.KindCounter, key, cell)
		} else {
			batch.DeleteCell(crdt.KindCounter, key)
		}
		return true
	}))
	must(d.t, errors.Join(store.Commit(batch, true), store.Close()))
	d.restart(c)
	d.awaitProblem(c, "clawd data rebuild --from a --accept-loss")
	d.awaitProblem(a, "unless c has counted too much")
	d.expect("RowsWereMissing NodeDegraded", nil)
	must(d.t, d.differences(d.t.Context(), c))

	must(d.t, c.Stop())
	command(d.t, nil, "data", "rebuild", "--from", "a", "--accept-loss", "--data-dir", c.DataDir())
	must(d.t, c.Start(within(d.t)))
	d.expect("RestartsOften", func(context.Context) {
		d.restart(c)
		d.awaitCalls(20)
	})
	d.route(c, true)
	d.agree()
	d.expectEnd("NodeDegraded")
	d.spendAll()
}

func (d *drill) fillDisk() {
	const size = 2 << 30
	disk, err := netns.NewDisk(size)
	must(d.t, err)
	defer disk.Close()
	n := d.Nodes()[3]
	n.SetDataDir(disk.Path() + "/data")
	d.restart(n, "--backup-to", d.t.TempDir(), "--backup-interval=4s")
	leave := func(name string, percent float64) {
		var usage syscall.Statfs_t
		must(d.t, syscall.Statfs(disk.Path(), &usage))
		filler := fmt.Sprint(int64(float64(usage.Bavail)*float64(usage.Bsize) - size*percent/100))
		must(d.t, exec.CommandContext(d.t.Context(), "fallocate", "-l", filler, filepath.Join(disk.Path(), name)).Run())
	}
	leave("first", 9)
	d.expect("DiskFillingUp", nil)
	leave("second", 4.5) // the node stops writing, and deletes its ballast
	d.expect("NotDurable ErrorBudgetBurnsFast ErrorBudgetBurnsSlowly BackupOld", consuming(n, crowdPrefix+"full", 1))
	d.until(func(ctx context.Context) error {
		return d.holds(ctx, `min_over_time(clawd_disk_free_bytes{job="spare"}[7s]) / clawd_disk_size_bytes > 0.05`)
	})
	d.expect("DiskFull", nil)
	must(d.t, os.Remove(filepath.Join(disk.Path(), "first")))
	for _, alert := range []string{"DiskFull", "NotDurable", "BackupOld"} {
		d.expectEnd(alert)
	}
	d.route(n, true)
	d.agree()
}

func (d *drill) slowDisk() {
	c := d.Nodes()[2]
	d.route(c, false)
	delay := d.background("strace", "-f", "-e", "trace=fdatasync", "-e", "inject=fdatasync:delay_enter=1500ms", "-p", fmt.Sprint(c.Process().PID()))
	d.expect("FlushSlow DecisionsSlow", consuming(c, crowdPrefix+"slow", 1))
	must(d.t, delay.Kill())
	d.awaitProblem(c, "")
}

// starveNode takes nearly all CPU time from one node, as a throttled container loses it, while
// another node serves many agents.
func (d *drill) starveNode() {
	const stopped, running = 500 * time.Millisecond, 5 * time.Millisecond
	a, c := d.Nodes()[0], d.Nodes()[2]
	d.route(c, false)
	command(d.t, nil, "policy", "set", "many", "--match", "many:*", "--refill", "1000/1h", "--addr", a.HTTP)
	batch := client.BatchRequest{Checks: make([]client.BatchCheck, wire.MaxBatchChecks)}
	ctx, cancel := context.WithCancel(d.t.Context())
	agents := 0
	serveNewAgents := func() { // changes of the same agents would replace each other while they wait
		for i := range batch.Checks {
			batch.Checks[i].Agent = fmt.Sprint("many:", agents)
			agents++
		}
		_, _ = a.Client.Agents.ConsumeBatch(ctx, batch)
	}

	var trouble sync.WaitGroup
	end := func() { cancel(); trouble.Wait() }
	defer end()
	trouble.Go(func() { _ = task.Every(ctx, time.Second, serveNewAgents) })
	trouble.Go(func() {
		for ctx.Err() == nil {
			_ = c.Pause()
			task.Sleep(ctx, stopped)
			_ = c.Resume()
			task.Sleep(ctx, running)
		}
	})
	d.expect("NodeBehind", nil)
	end()
	d.expectEnd("NodeBehind") // without a restart, as the runbook says
	d.route(c, true)
	d.agree()
}

func (d *drill) misuse() {
	a, spare, redis := d.Nodes()[0], d.Nodes()[3], d.freeAddr()
	d.expect("MostlyDenied", func(ctx context.Context) {
		for range 50 {
			consuming(a, "greedy", 1000)(ctx)
		}
	})
	d.lastEvent.InputTokens++
	d.expect("UsageConflicts", func(ctx context.Context) { _, _ = a.Client.Usage.Record(ctx, d.lastEvent) })
	d.expect("StrangeMessages", func(ctx context.Context) { _, _ = send(ctx, a.Peer+"/v1/merge", wire.ContentTypeMerge, "no page") })

	command(d.t, nil, "pool", "set", "gpu", "--capacity", "1000", "--addr", a.HTTP)
	command(d.t, nil, "policy", "set", "pooled", "--refill", "100/1s", "--pool", "gpu", "--addr", a.HTTP)
	d.expect("ModelNotTrusted", consuming(a, "pooled", 1))

	d.restart(spare, "--redis-addr", redis)
	conn, err := new(net.Dialer).DialContext(d.t.Context(), "tcp", redis)
	must(d.t, err)
	defer conn.Close()
	d.expect("RedisClientRefused", func(context.Context) { fmt.Fprint(conn, "*4\r\n$4\r\nZADD\r\n$1\r\nk\r\n$1\r\n1\r\n$1\r\nm\r\n") })

	d.route(a, false)
	d.expect("FewDescriptors", func(ctx context.Context) {
		open, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", a.Process().PID()))
		must(d.t, exec.CommandContext(ctx, "prlimit", fmt.Sprint("--pid=", a.Process().PID()), fmt.Sprintf("--nofile=%d:", len(open)+5)).Run())
	})
}

func (d *drill) misconfigure() {
	c := d.Nodes()[2]
	d.route(c, false)
	c.SetBinary(buildWithSettableClock(d.t))
	d.wrong[c].Store(int64(time.Hour))
	d.restart(c)
	d.expect("ClockSkew VersionsMixed", nil)
	d.wrong[c].Store(0)
	d.expectEnd("ClockSkew")

	key := filepath.Join(d.t.TempDir(), "gossip.key")
	must(d.t, os.WriteFile(key, []byte(strings.Repeat("A", 43)+"="), 0o600))
	d.restart(c, "--gossip-key-file", key)
	d.expect("ClusterSplit NotCompared", nil)
}

// An edge node that has never had contact serves no metrics, and so raises ClawdNodeDown instead.
func (d *drill) cutOff() {
	spare := d.Nodes()[3]
	must(d.t, spare.Launch("--role=edge"))
	must(d.t, spare.WaitReady(within(d.t)))
	for _, n := range d.Nodes()[:3] {
		d.stop(n)
	}
	d.expect("EdgeCutOff", nil)
	must(d.t, spare.Kill())

	pki := d.t.TempDir()
	must(d.t, os.RemoveAll(spare.DataDir()))
	command(d.t, nil, "ca", "init", "--dir", pki+"/ca")
	command(d.t, nil, "ca", "issue", "d", "--dir", pki+"/ca", "--out", pki, "--valid", "1m")
	must(d.t, spare.Launch("--start-alone", "--peer-ca-file", pki+"/ca/ca.crt", "--peer-cert-file", pki+"/d.crt", "--peer-key-file", pki+"/d.key"))
	d.expect("CertificateExpiresSoon CertificateExpiring", nil)
}

// lowerLimit serves some customers until they count as regular callers, and then gives them a limit that is far too low.
func (d *drill) lowerLimit() {
	const customers = 8
	a := d.Nodes()[0]
	callAll := func(ctx context.Context) {
		for i := range customers {
			consuming(a, fmt.Sprint("regular:", i), 1)(ctx)
		}
	}
	command(d.t, nil, "policy", "set", "regulars", "--match", "regular:*", "--refill", "1000/1s", "--addr", a.HTTP)
	served, cancel := context.WithTimeout(d.t.Context(), 4*telemetry.LockoutRound)
	defer cancel()
	_ = task.Every(served, time.Second, func() { callAll(served) })
	must(d.t, d.holds(d.t.Context(), "absent("+firing("AgentsLockedOut")+")"))

	command(d.t, nil, "policy", "set", "regulars", "--match", "regular:*", "--refill", "1/1h", "--capacity", "1", "--addr", a.HTTP)
	d.expect("AgentsLockedOut", callAll)

	command(d.t, nil, "enforcement", "off", "--for", "10m", "--reason", "a drill", "--addr", a.HTTP)
	d.expect("EnforcementOff", callAll)
	command(d.t, nil, "enforcement", "on", "--addr", a.HTTP)
	d.expectEnd("EnforcementOff")
}

// revokeKey revokes the key of the only program that calls the spare node.
func (d *drill) revokeKey() {
	spare := d.Nodes()[3]
	for _, n := range d.Nodes()[:3] {
		d.route(n, false) // The steady traffic has no key.
	}
	d.restart(spare, "--open-metrics")
	create := func(environment []string, role string) (key client.APIKey) {
		must(d.t, json.Unmarshal(command(d.t, environment, "key", "create", "--role", role, "-o", "json", "--addr", spare.HTTP), &key))
		return key
	}
	// The first key needs the secret that the node has left in the state directory of its user.
	asOwner := []string{"HOME=" + os.Getenv("HOME"), "XDG_STATE_HOME=" + os.Getenv("XDG_STATE_HOME")}
	asAdmin := []string{"OPENCLAW_API_KEY=" + create(asOwner, "admin").Key}
	key := create(asAdmin, "consumer")
	program, err := client.New("http://"+spare.HTTP, client.Options{APIKey: key.Key})
	must(d.t, err)
	command(d.t, asAdmin, "key", "revoke", key.ID, "--addr", spare.HTTP)
	d.expect("EndedKeyInUse EndedKeyStopsAllCalls", func(ctx context.Context) { _, _ = program.Agents.Consume(ctx, "shop", 1) })
}
