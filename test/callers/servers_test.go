//go:build root

package callers

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/process"
)

// Each server has one worker process, so that it grants one share in an outage.
var servers = []struct{ name, command, jobs string }{
	{name: "gunicorn sync", command: "gunicorn -b ADDR --preload blocking:app"},
	{name: "gunicorn threads", command: "gunicorn -b ADDR --preload --threads 4 blocking:app"},
	{name: "gunicorn gevent", command: "gunicorn -b ADDR --preload -k gevent blocking:app"},
	{name: "uvicorn", command: "uvicorn --port PORT awaiting:app"},
	{name: "Flask async", command: "gunicorn -b ADDR --preload --threads 4 async_views:app"},
	{name: "Celery", command: "gunicorn -b ADDR jobs:app", jobs: "celery -A jobs:queue worker --concurrency 1"},
	{name: "Next.js", command: "node_modules/.bin/next start -H 127.0.0.1 -p PORT"},
}

// What a server may gain after its first call. A leak would grow with its calls, which are many more.
const (
	// Two calls and the background can each keep a connection to three nodes and the model.
	moreSockets = 3 * 4
	// The server has up to three further threads for requests, and the client one each for reports and leases.
	moreThreads = 3 + 2
)

func TestRealServers(t *testing.T) {
	w := newWorld(t)
	workers := w.startServers()
	w.introduce(workers, "pro:first")
	if t.Failed() {
		return // Each further scene would wait for the broken server.
	}
	var columns []kind
	first := map[*worker]resources{}
	for _, k := range workers {
		columns = append(columns, k.kind)
		first[k] = resourcesOf(k.PID())
	}
	random := rand.New(rand.NewPCG(*seed, 0))
	for _, failure := range nodeFailures {
		w.failOneNode(workers, "pro:"+failure.name, failure, w.Nodes()[0], random)
	}
	w.failAllNodes(workers)
	each(workers, "", func(k *worker, _ string) {
		w.expectNoLeak(k, first[k])
		w.count("Servers that end on SIGTERM", k, k.terminate())
	})
	t.Log("\n" + w.table.format(columns))
}

func (w *world) startServers() (all []*worker) {
	start := func(command string) (*process.Process, string) {
		addr, err := process.FreeAddr()
		w.must(err)
		_, port, _ := net.SplitHostPort(addr)
		argv := strings.Fields(strings.NewReplacer("ADDR", addr, "PORT", port).Replace(command))
		return w.withChildren(w.start(addr, argv...)), addr
	}
	_, broker := start("redis-server --bind 127.0.0.1 --port PORT")
	w.t.Setenv("CELERY_BROKER_URL", "redis://"+broker)
	w.t.Setenv("CELERY_RESULT_BACKEND", "redis://"+broker)
	w.t.Setenv("CLAWD_ADDR", w.routes["list"])
	w.t.Setenv("OPENAI_BASE_URL", w.modelURL+"/v1")
	w.t.Setenv("OPENAI_API_KEY", "made-up")
	for _, s := range servers {
		p, addr := start(s.command)
		if s.jobs != "" { // That process has the client.
			p = w.withChildren(w.launch(strings.Fields(s.jobs)...))
		}
		all = append(all, &worker{kind{name: s.name, bills: true, hasFallback: true}, p, "list", addr})
	}
	return all
}

// withChildren lets the process group of a server end with the test.
func (w *world) withChildren(p *process.Process) *process.Process {
	w.t.Cleanup(func() { _ = syscall.Kill(-p.PID(), syscall.SIGKILL) }) // It may have ended.
	return p
}

func (k *worker) terminate() error {
	if err := k.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-k.Exited():
		return nil
	case <-time.After(patience):
		return fmt.Errorf("the server still runs after %v", patience)
	}
}

type resources struct{ sockets, threads uint64 }

// resourcesOf counts in a process group. Entries of /proc vanish at any time, so errors are no faults.
func resourcesOf(group int) (r resources) {
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range processes {
		pid, _ := strconv.Atoi(filepath.Base(dir))
		if its, _ := syscall.Getpgid(pid); its != group {
			continue
		}
		threads, _ := os.ReadDir(dir + "/task")
		r.threads += uint64(len(threads))
		descriptors, _ := filepath.Glob(dir + "/fd/*")
		for _, descriptor := range descriptors {
			if target, _ := os.Readlink(descriptor); strings.HasPrefix(target, "socket:") {
				r.sockets++
			}
		}
	}
	return r
}

func (w *world) expectNoLeak(k *worker, first resources) {
	most := resources{first.sockets + moreSockets, first.threads + moreThreads}
	var last resources
	err := w.until(func(context.Context) error {
		last = resourcesOf(k.PID())
		hasLeaked := last.sockets > most.sockets || last.threads > most.threads
		if hasLeaked || last.sockets == 0 {
			return fmt.Errorf("%s had %+v after its first call, and now has %+v", k.name, first, last)
		}
		return nil
	})
	if err != nil {
		w.t.Error(err)
	}
	w.table.add("Sockets at the end, of those allowed", k, last.sockets, most.sockets)
	w.table.add("Threads at the end, of those allowed", k, last.threads, most.threads)
}
