package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/client"
)

// lateness is the delay from which a call shows that the machine has stalled.
const lateness = 100 * time.Millisecond

// trial is one candidate in one scene, with a service of its own.
type trial struct {
	name      string // of its pool and its policy
	scene     *scene
	candidate *candidate
	nodes     []*client.Client
	service   *service
	reporters sync.WaitGroup

	sent, late, counted int
	timely              atomic.Int64
}

func (t *trial) agentOf(r *http.Request) string { return t.name + ":" + customerOf(r) }

// part is the part of the counted calls that got a timely answer.
func (t *trial) part() float64 { return float64(t.timely.Load()) / float64(t.counted) }

func (t *trial) decode(template string, into any) error {
	capacity := t.scene.capacity()
	values := strings.NewReplacer("$name", t.name, "$capacity", fmt.Sprint(capacity), "$twice", fmt.Sprint(2*capacity))
	return json.Unmarshal([]byte(values.Replace(template)), into)
}

func (t *trial) configure(ctx context.Context, c *client.Client) error {
	if t.candidate.pool != "" {
		pool := client.Pool{Name: t.name}
		if err := t.decode(t.candidate.pool, &pool); err != nil {
			return err
		}
		if _, err := c.Pools.Put(ctx, pool); err != nil {
			return err
		}
	}
	if t.candidate.policy == "" {
		return nil
	}
	policy := client.Policy{Name: t.name, Match: t.name + ":*"}
	if err := t.decode(t.candidate.policy, &policy); err != nil {
		return err
	}
	_, err := c.Policies.Put(ctx, policy)
	return err
}

// run starts an instance of the service for each node, and sends the calls.
func (t *trial) run(ctx context.Context, db *sql.DB, calls []call) (err error) {
	if t.service, err = openService(ctx, db); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var instances []*httptest.Server
	for _, c := range t.nodes {
		instances = append(instances, httptest.NewServer(t.candidate.protect(ctx, t, c)))
	}
	t.send(ctx, instances, calls)
	cancel()
	close(t.service.closing)
	for _, instance := range instances {
		instance.Close()
	}
	t.reporters.Wait()
	return t.service.close()
}

// send is an open loop: no call waits for an earlier one.
func (t *trial) send(ctx context.Context, instances []*httptest.Server, calls []call) {
	transport := &http.Transport{MaxIdleConnsPerHost: 64}
	defer transport.CloseIdleConnections()
	var callers sync.WaitGroup
	defer callers.Wait()
	began := time.Now()
	for _, c := range calls {
		if !sleep(ctx, c.at-time.Since(began)) {
			return
		}
		t.sent++
		if time.Since(began) > c.at+lateness {
			t.late++
		}
		if c.counts {
			t.counted++
		}
		callers.Go(func() {
			if c.isAnswered(ctx, transport, instances[c.instance%len(instances)].URL) && c.counts {
				t.timely.Add(1)
			}
		})
	}
}

func (c call) isAnswered(ctx context.Context, transport http.RoundTripper, url string) bool {
	caller := http.Client{Transport: transport, Timeout: patience}
	if c.work == exportWork {
		caller.Timeout += exportWork
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("%s/?customer=%s&work=%dns", url, c.customer, c.work), nil)
	if err != nil {
		return false
	}
	response, err := caller.Do(request)
	if err != nil {
		return false
	}
	defer func() { _ = response.Body.Close() }()
	_, err = io.Copy(io.Discard, response.Body)
	return err == nil && response.StatusCode == http.StatusOK
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
