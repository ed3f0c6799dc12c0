//go:build system && root

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

// smallMemory is the lowest limit that a node supports.
const smallMemory = 256 << 20

// capMemory lets a node believe that its control group has smallMemory. Control groups cannot be
// created everywhere. The node therefore gets a mount namespace with the files of one, and
// wantWithinMemory compares the peak of its resident memory with the limit.
func capMemory(t *testing.T, n *cluster.Node) {
	t.Helper()
	bin, err := cluster.Binary()
	must(t, err)
	wrapper := filepath.Join(t.TempDir(), "clawd")
	script := fmt.Sprintf(`set -e
mount -t tmpfs none /sys/fs/cgroup
mkdir /sys/fs/cgroup/memory
echo %d | tee /sys/fs/cgroup/memory.max >/sys/fs/cgroup/memory/memory.limit_in_bytes
exec %q "$@"`, smallMemory, bin)
	must(t, process.WriteFile(wrapper, []byte("#!/bin/sh\nexec unshare --mount --propagation private sh -c '"+script+"' sh \"$@\"\n"), 0o700))
	n.SetBinary(wrapper)
}

func wantWithinMemory(t *testing.T, n *cluster.Node) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Process().PID()))
	must(t, err)
	peak, err := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+) kB`).FindSubmatch(status)[1]))
	t.Logf("peak of %s: %d MiB", n.Name, peak>>10)
	if err != nil || peak<<10 >= smallMemory {
		t.Errorf("the peak of %s is %d MiB, %v; want less than %d", n.Name, peak>>10, err, smallMemory>>20)
	}
}

// meetAgents makes one call for each of a number of new agents, in batches to the nodes in turn. It
// returns how many calls were denied.
func meetAgents(t *testing.T, prefix string, agents int, nodes ...*cluster.Node) (denied int) {
	t.Helper()
	const batch = 1000
	ctx := within(t, 10*time.Minute)
	for first := 0; first < agents; first += batch {
		checks := make([]string, batch)
		for i := range checks {
			checks[i] = fmt.Sprintf(`{"agent":"%s%d","tokens":1}`, prefix, first+i)
		}
		body := `{"checks":[` + strings.Join(checks, ",") + "]}"
		n := nodes[first/batch%len(nodes)]
		must(t, cluster.Until(ctx, func(context.Context) error { // 503 asks to wait for the disk
			resp, err := http.Post("http://"+n.HTTP+"/v1/consume", "application/json", strings.NewReader(body))
			must(t, err)
			defer resp.Body.Close()
			text, err := io.ReadAll(resp.Body)
			if err != nil || resp.StatusCode != http.StatusOK {
				return errors.Join(err, errors.New(resp.Status))
			}
			denied += strings.Count(string(text), `"allowed":false`)
			return nil
		}))
	}
	return denied
}

func TestAMillionAgentsFitIntoASmallControlGroup(t *testing.T) {
	t.Parallel()
	n := add(t, newCluster(t), "a")
	capMemory(t, n)
	must(t, n.Start(within(t, patience)))
	meetAgents(t, "agent-", 1_000_000, n)
	for _, agent := range []string{"agent-0", "agent-999999"} {
		if got, err := n.Consumed(within(t, patience), agent); err != nil || got < 1 {
			t.Errorf("%s has consumed %d, %v", agent, got, err)
		}
	}
	wantWithinMemory(t, n)
}

// Each kind of limit gets more agents than a node keeps in memory, so it replaces all earlier ones.
func TestEachKindOfLimitFitsIntoThreeSmallControlGroups(t *testing.T) {
	t.Parallel()
	f := newCluster(t)
	for _, name := range []string{"a", "b", "c"} {
		capMemory(t, add(t, f, name))
	}
	must(t, f.StartAll(within(t, patience)))
	const hourly = `"capacity":30,"refill_rate":30,"interval_seconds":3600`
	const daily = `"capacity":30,"window":{"unit":"day"}`
	kinds := []struct{ name, policy string }{
		{"strict", hourly + `,"mode":"strict"`},
		{"bucket", hourly},
		{"fixed", hourly + `,"algorithm":"fixed-window"`},
		{"sliding", hourly + `,"algorithm":"sliding-window"`},
		{"adaptive", hourly + `,"max_rate":60`},
		{"budget", daily},
		{"strict-budget", daily + `,"mode":"strict"`},
	}
	if testing.Short() {
		kinds = kinds[:1]
	}
	for i, kind := range kinds {
		agents := 60_000
		if i == 0 {
			agents = 150_000 // they also fill the buffers and caches of the store
		}
		p := client.Policy{Name: kind.name, Match: kind.name + ":*"}
		must(t, json.Unmarshal([]byte("{"+kind.policy+"}"), &p))
		putPolicy(t, p, f.Nodes()...)
		t.Log(kind.name)
		if denied := meetAgents(t, kind.name+":", agents, f.Nodes()...); denied > 0 {
			t.Errorf("%s: %d first calls were denied", kind.name, denied)
		}
		for _, n := range f.Nodes() {
			wantWithinMemory(t, n)
		}
	}
}

// cpuTicks returns the CPU time of a node, in the kernel's unit.
func cpuTicks(t *testing.T, n *cluster.Node) (ticks int) {
	t.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.Process().PID()))
	must(t, err)
	_, afterName, _ := strings.Cut(string(stat), ") ")
	const userTime, systemTime = 11, 12
	for _, field := range []int{userTime, systemTime} {
		value, err := strconv.Atoi(strings.Fields(afterName)[field])
		must(t, err)
		ticks += value
	}
	return ticks
}

// With -v, this test also prints what eviction costs in CPU time. It does not judge that figure,
// which depends on the machine.
func TestAStrictLimitDeniesNobodyAmongTenTimesTheAgentsThatFit(t *testing.T) {
	t.Parallel()
	const agents, rounds = 100_000, 10
	nodes := []*cluster.Node{add(t, newCluster(t), "roomy"), add(t, newCluster(t), "cramped", "--hot-agents", strconv.Itoa(agents/10))}
	p := client.Policy{Name: "login", Match: "*"}
	must(t, json.Unmarshal([]byte(`{"capacity":5,"refill_rate":5,"interval_seconds":3600,"mode":"strict"}`), &p))
	for _, n := range nodes {
		must(t, n.Start(within(t, patience)))
		putPolicy(t, p, n)
	}
	// Each agent makes two attempts, and the second one loads its bucket. The nodes take turns, so
	// that other load on the machine slows both down alike.
	for attempt := range 2 {
		roomyBefore, crampedBefore := cpuTicks(t, nodes[0]), cpuTicks(t, nodes[1])
		for round := range rounds {
			for _, n := range nodes {
				if denied := meetAgents(t, fmt.Sprint(round, "-"), agents/rounds, n); denied > 0 {
					t.Fatalf("%s has denied %d calls", n.Name, denied)
				}
			}
		}
		roomy, cramped := cpuTicks(t, nodes[0])-roomyBefore, cpuTicks(t, nodes[1])-crampedBefore
		t.Logf("attempt %d: %d ticks in memory, and %d with eviction, which is %.2f times as many",
			attempt+1, roomy, cramped, float64(cramped)/float64(roomy))
	}
}
