package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
)

// job is something that an operator does: commands of clawd, or the requests of a page of the console.
type job struct {
	name  string
	steps []string
	after time.Duration // in which the node's background work still counts
}

func command(line string) job { return job{name: "`" + line + "`", steps: []string{line}} }

func page(name string, requests ...string) job { return job{name: "console: " + name, steps: requests} }

// jobs has those that read all bills last, because they leave the bills in a cache. A request can have a header Prefer after a space.
var jobs = []job{
	{name: "20 seconds without requests", after: 20 * time.Second},
	page("first page", "/v1/usage/summary?limit=8 agents=few", "/v1/agents?top=50"),
	page("first page, again", "/v1/usage/summary?limit=8 agents=few", "/v1/agents?top=50"),
	page("agents", "/v1/usage?limit=1", "/v1/agents?limit=200", "/v1/agents/customer:100001/usage?group_by=provider"),
	page("one agent", "/v1/agents/customer:100001/explain", "/v1/budgets?agent=customer:100001&sort=nearest&limit=20",
		"/v1/agents/customer:100001/reservations", "/v1/agents/customer:100001/usage?group_by=day"),
	page("settings", "/v1/policies", "/v1/teams", "/v1/pools", "/v1/keys", "/v1/tenants", "/v1/kv", "/v1/cluster"),
	page("prices", "/v1/prices?limit=200", "/v1/usage/conflicts"),
	{name: "metrics", steps: []string{"/metrics"}},
	command("status"),
	command("agents list"),
	command("agents assign customer:1 pro"),
	command("explain customer:100001"),
	command("usage customer:100001"),
	command("policy list"),
	command("policy get pro"),
	command("budget list"),
	{name: "edit the plan's rate, and 20 seconds", steps: []string{"apply -f plan.json"}, after: 20 * time.Second},
	command("price set new --input-per-million 1 --output-per-million 2"),
	page("nearest budgets", "/v1/budgets?sort=nearest&limit=5"),
	page("spending", "/v1/usage/summary?limit=8", "/v1/usage?group_by=provider"),
	command("usage"),
	command("backup --out backup.tar.gz"),
	command("price set other --input-per-million 1 --output-per-million 2 --dry-run"),
}

// compareJobs runs all jobs on the store of a workload, and on one with a tenth of its customers.
func (b *bench) compareJobs(ctx context.Context, load workload) error {
	few, _, err := b.runJobs(ctx, load.reduced(10))
	if err != nil {
		return err
	}
	many, memory, err := b.runJobs(ctx, load)
	if err != nil {
		return err
	}
	b.head(fmt.Sprintf("The node's CPU time after %d days", load.days), fmt.Sprint(load.customers/10, " customers"), fmt.Sprint(load.customers), "Ratio")
	for i, j := range jobs {
		b.row(j.name, few[i].Round(100*time.Microsecond), many[i].Round(100*time.Microsecond), ratio(many[i], few[i]))
	}
	fmt.Fprintf(b.out, "\nAll %d customers have called, and none was refused. The node's memory peaked at %d MiB.\n", load.customers, memory>>20)
	if memory > t3Medium {
		return fmt.Errorf("a t3.medium has only %d MiB", t3Medium>>20)
	}
	return nil
}

// runJobs returns the CPU time of each job. Each customer calls once before them.
func (b *bench) runJobs(ctx context.Context, load workload) (used []time.Duration, memory int64, err error) {
	from, err := b.store(ctx, load)
	if err != nil {
		return nil, 0, err
	}
	s, err := b.start(ctx, from)
	if err != nil {
		return nil, 0, err
	}
	defer s.close()
	edited := fmt.Appendf(nil, `{"policies": [`+planText+`]}`, 2*planRate)
	if err := os.WriteFile(filepath.Join(s.dir, "plan.json"), edited, 0o600); err != nil {
		return nil, 0, err
	}
	if err := s.makeCalls(ctx, load.customers, 64, customer); err != nil {
		return nil, 0, err
	}
	for _, j := range jobs {
		cpu, err := cpuDuring(s.PID(), func() error { return b.runJob(ctx, s, j) })
		if err != nil {
			return nil, 0, fmt.Errorf("%s: %w", j.name, err)
		}
		used = append(used, cpu)
	}
	memory, err = s.peakMemory()
	return used, memory, err
}

func (b *bench) runJob(ctx context.Context, s *server, j job) error {
	for _, step := range j.steps {
		if strings.HasPrefix(step, "/") {
			if err := get(ctx, s.url+step); err != nil {
				return err
			}
			continue
		}
		cmd := exec.CommandContext(ctx, b.clawd, append(strings.Fields(step), "--addr", s.url)...)
		cmd.Dir = s.dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %.500s", err, out)
		}
	}
	task.Sleep(ctx, j.after)
	return ctx.Err()
}

func get(ctx context.Context, request string) error {
	url, preference, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	r.Header.Set("Prefer", preference)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= http.StatusBadRequest {
		return fmt.Errorf("%s: %s: %s", url, resp.Status, body)
	}
	return err
}
