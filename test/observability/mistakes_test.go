//go:build system

package observability

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

// The scenes run in real time, with the committed rules and their waits. Each has a cluster of its own, as a job of one Prometheus.
const (
	calm      = 75 * time.Second // until the nodes know their regular agents
	alertGoal = 3 * time.Minute
	callPause = time.Second
)

// stage is the cluster of one scene.
type stage struct {
	t     *testing.T
	nodes []*cluster.Node
	admin *client.Client
	key   client.APIKey // of the program
}

// scene is a kind of traffic, which changes once.
type scene struct {
	nodes  int
	change func(context.Context, *stage) // nil = only the calls change
	// calls makes the calls of one second.
	calls func(s *stage, second int, hasChanged bool)
	wakes string // the critical alert; "" = none
}

var scenes = map[string]scene{
	"limit-too-low": {
		nodes: 3, wakes: "ClawdAgentsLockedOut",
		change: func(ctx context.Context, s *stage) { s.limit(ctx, "customer:*", 1) },
		calls:  func(s *stage, _ int, _ bool) { s.customers() }, // No node sees five of them.
	},
	"revoked-key": {
		nodes: 1, wakes: "ClawdEndedKeyStopsAllCalls",
		change: func(ctx context.Context, s *stage) { must(s.t, s.admin.Keys.Revoke(ctx, s.key.ID)) },
		calls:  func(s *stage, _ int, _ bool) { s.customers() },
	},
	"two-customers-on-all-nodes": {
		nodes:  3,
		change: func(ctx context.Context, s *stage) { s.limit(ctx, "customer:*", 1) },
		calls: func(s *stage, _ int, _ bool) {
			for i := range 6 {
				s.consume(i%3, s.key.Key, fmt.Sprint("customer:", i/3))
			}
		},
	},
	"flood": {
		nodes: 1,
		calls: func(s *stage, second int, hasChanged bool) {
			s.customers()
			for i := 0; hasChanged && i < 40; i++ {
				s.consume(0, s.key.Key, fmt.Sprint("ip:", second, ".", i/4))
			}
		},
	},
	"large-customer": {
		nodes:  1,
		change: func(ctx context.Context, s *stage) { s.limit(ctx, "customer:large", 1) },
		calls: func(s *stage, _ int, _ bool) {
			s.customers()
			for range 40 {
				s.consume(0, s.key.Key, "customer:large")
			}
		},
	},
	"scanner-at-night": {
		nodes: 1,
		calls: func(s *stage, _ int, hasChanged bool) {
			if !hasChanged {
				s.customers()
				return
			}
			s.consume(0, "", "admin")
			s.consume(0, s.key.Key[:len(s.key.Key)-4]+"AAAA", "admin")
		},
	},
	"quiet-night": {
		nodes: 1,
		calls: func(s *stage, _ int, hasChanged bool) {
			if !hasChanged {
				s.customers()
			}
		},
	},
}

// limit gives some agents a number of tokens for each hour.
func (s *stage) limit(ctx context.Context, pattern string, tokens int64) {
	_, err := s.admin.Policies.Put(ctx, client.Policy{
		Name: strings.Trim(pattern, ":*"), Match: pattern, Capacity: tokens, RefillRate: ratelimit.Whole(tokens), IntervalSeconds: ratelimit.Whole(3600),
	})
	must(s.t, err)
}

// customers lets each of six customers call its own node.
func (s *stage) customers() {
	for i := range 6 {
		s.consume(i%len(s.nodes), s.key.Key, fmt.Sprint("customer:", i))
	}
}

func (s *stage) consume(node int, key, agent string) {
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, "http://"+s.nodes[node].HTTP+"/v1/agents/"+agent+"/consume", nil)
	if err == nil {
		r.Header.Set("Authorization", "Bearer "+key)
		var answer *http.Response
		if answer, err = http.DefaultClient.Do(r); err == nil {
			err = answer.Body.Close()
		}
	}
	if err != nil {
		s.t.Error(err)
	}
}

func newStage(ctx context.Context, t *testing.T, nodes int) *stage {
	t.Helper()
	bin, err := cluster.Binary()
	must(t, err)
	keyFile := filepath.Join(t.TempDir(), "admin.key")
	must(t, exec.CommandContext(ctx, bin, "key", "new", "--out", keyFile).Run())
	adminKey, err := os.ReadFile(keyFile)
	must(t, err)
	f := cluster.New(bin, t.TempDir(), "--open-metrics", "--admin-key-file", keyFile)
	t.Cleanup(func() { must(t, f.Close()) })
	for i := range nodes {
		n, err := f.Add(fmt.Sprint("n", i))
		must(t, err)
		n.Client, err = client.New("http://"+n.HTTP, client.Options{APIKey: strings.TrimSpace(string(adminKey))})
		must(t, err)
	}
	must(t, f.StartAll(ctx))
	s := &stage{t: t, nodes: f.Nodes(), admin: f.Nodes()[0].Client}
	s.key, err = s.admin.Keys.Create(ctx, client.NewAPIKey{Role: "consumer"})
	must(t, err)
	s.limit(ctx, "customer:*", 1_000_000)
	s.limit(ctx, "ip:*", 1)
	return s
}

func TestMistakesWakeSomebodyAndOrdinaryDenialsDoNot(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	stages, jobs := make(map[string]*stage), make(map[string][]*cluster.Node)
	for name, c := range scenes {
		stages[name] = newStage(ctx, t, c.nodes)
		jobs[name] = stages[name].nodes
	}
	p := startPrometheusFor(t, ctx, jobs)

	var hasChanged atomic.Bool
	var callers sync.WaitGroup
	calling, stop := context.WithCancel(ctx)
	defer callers.Wait()
	defer stop()
	for name, c := range scenes {
		callers.Go(func() {
			for second := 0; calling.Err() == nil; second++ {
				c.calls(stages[name], second, hasChanged.Load())
				task.Sleep(calling, callPause)
			}
		})
	}
	task.Sleep(ctx, calm)
	want := make(map[string]string)
	for name, c := range scenes {
		if c.change != nil {
			c.change(ctx, stages[name])
		}
		if c.wakes != "" {
			want[name] = c.wakes
		}
	}
	hasChanged.Store(true)
	task.Sleep(ctx, alertGoal)

	critical := func(expr string) map[string]string {
		list, err := p.query(ctx, expr)
		must(t, err)
		byJob := make(map[string]string)
		for _, alert := range list {
			byJob[alert.Metric["job"]] += alert.Metric["alertname"]
		}
		return byJob
	}
	const firing = `ALERTS{severity="critical",alertstate="firing"}`
	if now, ever := critical(firing), critical("last_over_time("+firing+"[1h])"); !maps.Equal(now, want) || !maps.Equal(ever, want) {
		t.Errorf("after %v, these alerts fire: %v; these have fired: %v; want %v", alertGoal, now, ever, want)
	}
	stages["limit-too-low"].limit(ctx, "customer:*", 1_000_000)
	must(t, cluster.Until(ctx, func(context.Context) error {
		if critical(firing)["limit-too-low"] != "" {
			return errors.New("the alert outlasts the repair")
		}
		return nil
	}))
}
