// Command soak makes model calls through the sidecars of three nodes under a strict budget, and replaces each node once. It fails if
// a call fails, if the statement differs from the bill of the mock provider, or if a node has more memory than its ended holds explain.
// It uses only loopback.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

const (
	agent, model = "bot", "soak-model"
	nodes        = 3
	callers      = 32
	patience     = 3 * time.Minute
	// loadTimeout is for a new node, which loads about 600 bytes for each earlier call while the load continues.
	loadTimeout = 15 * time.Minute
)

func main() {
	binary := flag.String("clawd", "bin/clawd", "the program to test")
	calls := flag.Int("calls", 2_000_000, "number of model calls")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, *binary, *calls)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		os.Exit(1)
	}
}

// soak is one run.
type soak struct {
	binary   string
	cluster  *cluster.Cluster
	provider provider
	upstream string
	http     *http.Client
	slots    [nodes]slot
}

// slot is a target of the load balancer. A call holds the read lock, so a replacement drains the node.
type slot struct {
	sync.RWMutex
	node    *cluster.Node
	sidecar string
}

func run(ctx context.Context, binary string, calls int) (err error) {
	s := &soak{http: &http.Client{Timeout: patience, Transport: &http.Transport{MaxIdleConnsPerHost: callers}}}
	if s.binary, err = filepath.Abs(binary); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "clawd-soak-")
	if err != nil {
		return err
	}
	upstream := httptest.NewServer(&s.provider)
	defer upstream.Close()
	s.upstream, s.cluster = upstream.URL, cluster.New(s.binary, dir)
	if err := errors.Join(s.run(ctx, calls), s.cluster.Close()); err != nil {
		return fmt.Errorf("%w\nthe logs are in %s", err, dir)
	}
	return os.RemoveAll(dir)
}

func (s *soak) run(ctx context.Context, calls int) error {
	if err := s.begin(ctx); err != nil {
		return err
	}
	began := time.Now()
	const phases = nodes + 1
	for phase := range phases {
		var replaced error
		var replacing sync.WaitGroup
		if phase > 0 {
			replacing.Go(func() { replaced = s.replace(ctx, &s.slots[phase-1]) })
		}
		called := s.makeCalls(ctx, calls*(phase+1)/phases-calls*phase/phases)
		replacing.Wait()
		if err := errors.Join(called, replaced); err != nil {
			return err
		}
		fmt.Printf("%d calls and %d replacements after %v\n", s.provider.calls.Load(), phase, time.Since(began).Round(time.Second))
		if err := s.checkMemory(ctx); err != nil {
			return err
		}
	}
	return s.checkStatements(ctx)
}

// begin starts the nodes, and stores the price and the budget.
func (s *soak) begin(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for i := range s.slots {
		if s.slots[i].node, s.slots[i].sidecar, err = s.start(ctx); err != nil {
			return err
		}
	}
	if err := s.cluster.Assembled(ctx, s.cluster.Nodes()...); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"price", "set", model, "--input-per-million", strconv.Itoa(inputPrice), "--output-per-million", strconv.Itoa(outputPrice)},
		{"policy", "set", agent, "--limit", "money=100000,window=month,mode=strict"},
	} {
		out, err := exec.CommandContext(ctx, s.binary, append(args, "--addr", s.slots[0].node.HTTP)...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("clawd %s: %w: %s", args[0], err, out)
		}
	}
	_, err = cluster.Converged(ctx, s.cluster.Nodes()...)
	return err
}

func (s *soak) start(ctx context.Context) (n *cluster.Node, sidecar string, err error) {
	if sidecar, err = process.FreeAddr(); err != nil {
		return nil, "", err
	}
	n, err = s.cluster.Add(fmt.Sprint("n", len(s.cluster.Nodes())),
		"--sidecar-addr", sidecar, "--sidecar-agent", agent, "--sidecar-model", "openai="+s.upstream)
	if err != nil {
		return nil, "", err
	}
	return n, sidecar, n.Start(ctx)
}

// replace does what an autoscaling group does: it starts a new node, drains the old one, and stops it with SIGTERM.
func (s *soak) replace(ctx context.Context, at *slot) error {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	n, sidecar, err := s.start(ctx)
	if err != nil {
		return err
	}
	at.Lock()
	old := at.node
	at.node, at.sidecar = n, sidecar
	at.Unlock()
	return old.Stop()
}

func (s *soak) makeCalls(ctx context.Context, calls int) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var all sync.WaitGroup
	for caller := range callers {
		all.Go(func() {
			for number := caller; number < calls && ctx.Err() == nil; number += callers {
				if err := s.call(ctx, &s.slots[number%nodes]); err != nil {
					fail(err)
				}
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}

const request = `{"model":"` + model + `","max_tokens":100,"messages":[{"role":"user","content":"hello"}]}`

func (s *soak) call(ctx context.Context, at *slot) error {
	at.RLock()
	defer at.RUnlock()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+at.sidecar+"/openai/v1/chat/completions", strings.NewReader(request))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer sk-made-up")
	resp, err := s.http.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s answers %d: %s", at.node.Name, resp.StatusCode, body)
	}
	return err
}

// A node may have baseBytes for its caches and buffers, and holdBytes for each ended hold, of which it keeps a million at most. So
// its memory is level from then on.
const baseBytes, holdBytes, mostEndedHolds = 320 << 20, 500, 1_050_000

func (s *soak) checkMemory(ctx context.Context) error {
	for i := range s.slots {
		n := s.slots[i].node
		resident, errResident := n.Metric(ctx, "process_resident_memory_bytes")
		ended, errEnded := n.Metric(ctx, "clawd_holds_ended")
		if err := errors.Join(errResident, errEnded); err != nil {
			return err
		}
		fmt.Printf("  %s: %.0f MiB, %.0f ended holds\n", n.Name, resident/(1<<20), ended)
		if resident == 0 || resident > baseBytes+holdBytes*ended || ended > mostEndedHolds {
			return fmt.Errorf("the memory of %s is not level", n.Name)
		}
	}
	return nil
}

func (s *soak) checkStatements(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	bill := s.provider.bill.Load()
	for i := range s.slots {
		n := s.slots[i].node
		err := cluster.Until(ctx, func(ctx context.Context) error {
			statement, err := n.Client.Usage.Statement(ctx, agent, client.StatementOptions{})
			if err == nil && int64(statement.Total) != bill {
				err = fmt.Errorf("the statement of %s is %d × 10⁻⁹ dollars, and the provider's bill %d", n.Name, int64(statement.Total), bill)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	fmt.Printf("the statement of each node equals the provider's bill of $%.6f\n", float64(bill)/1e9)
	return nil
}
