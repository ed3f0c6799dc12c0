//go:build root

package callers

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

var (
	nodeBinary    = flag.String("nodes", "", "the binary of the nodes")
	sidecarBinary = flag.String("sidecar", "", "the binary of the sidecar")
)

const patience = time.Minute

// kind is a client of clawd.
type kind struct {
	name               string
	bills, hasFallback bool
	argv               []string // before the port, the nodes and the model
}

var kinds = []kind{
	{"Python", true, true, []string{"python", "worker.py"}},
	{"TypeScript", true, true, []string{"node", "worker.mjs"}},
	{"Go, reservations", true, false, []string{"./worker", "holds"}},
	{"Go, middleware", false, true, []string{"./worker", "middleware"}},
	{"Sidecar", true, true, nil},
}

// account is what a customer has used, or is billed for.
type account struct{ calls, output uint64 }

// model answers like OpenAI, and keeps the ledger. The member user of a request names its customer.
type model struct {
	mu     sync.Mutex
	ledger map[string]account
	gates  map[string]chan struct{} // A call of such a customer lasts until the channel is closed.
}

func (m *model) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request struct{ User string }
	body, _ := io.ReadAll(r.Body)
	_ = json.Unmarshal(body, &request)
	m.mu.Lock()
	a := m.ledger[request.User]
	output := 50 + a.calls*37%150
	m.ledger[request.User] = account{a.calls + 1, a.output + output}
	gate := m.gates[request.User]
	m.mu.Unlock()

	w.Header().Set("Content-Type", "application/json")
	task.Sleep(r.Context(), 2*time.Duration(output)*time.Millisecond)
	for gate != nil && r.Context().Err() == nil {
		select {
		case <-gate:
			gate = nil
		case <-time.After(time.Second): // Clients give up on a silent connection.
			_, _ = io.WriteString(w, " ")
			_ = http.NewResponseController(w).Flush()
		}
	}
	_, _ = fmt.Fprintf(w, `{"id":"c","object":"chat.completion","model":"acme-1","choices":[{"index":0,"finish_reason":"stop",`+
		`"message":{"role":"assistant","content":"Hello"}}],"usage":{"prompt_tokens":100,"completion_tokens":%d}}`, output)
}

func (m *model) used(customer string) account {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ledger[customer]
}

// delay makes the next calls of a customer last until gate is closed.
func (m *model) delay(customer string, gate chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.gates[customer] = gate
}

// world has three nodes, a balancer and a model.
type world struct {
	*cluster.Cluster
	t        *testing.T
	model    *model
	modelURL string
	routes   map[string]string // the addresses that a worker gets
	table    table
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) until(holds func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	return cluster.Until(ctx, func(ctx context.Context) error {
		err := holds(context.WithoutCancel(ctx))
		if err != nil {
			task.Sleep(ctx, 200*time.Millisecond)
		}
		return err
	})
}

func newWorld(t *testing.T) *world {
	w := &world{Cluster: cluster.New(*nodeBinary, t.TempDir()), t: t}
	w.model = &model{ledger: map[string]account{}, gates: map[string]chan struct{}{}}
	server := httptest.NewServer(w.model)
	t.Cleanup(server.Close)
	w.modelURL = server.URL
	t.Cleanup(func() { w.must(w.Close()) })
	balancer, err := process.FreeAddr()
	w.must(err)
	config := "defaults\n mode http\n timeout connect 1s\n timeout client 1h\n timeout server 1h\n" +
		"listen clawd\n bind " + balancer + "\n balance roundrobin\n option httpchk GET /readyz\n"
	var list []string
	for _, name := range []string{"a", "b", "c"} {
		n, err := w.Add(name)
		w.must(err)
		list = append(list, "http://"+n.HTTP)
		config += fmt.Sprintf(" server %s %s check\n", name, n.HTTP)
	}
	w.must(w.StartAll(t.Context()))
	w.must(os.WriteFile("haproxy.cfg", []byte(config), 0o600))
	w.start(balancer, "haproxy", "-db", "-f", "haproxy.cfg")
	w.routes = map[string]string{"list": strings.Join(list, ","), "balancer": "http://" + balancer}
	w.putPlan("pro", `"capacity":6000,"refill_rate":6000,"interval_seconds":60`)
	w.putPlan("free", fmt.Sprintf(`"capacity":%d,"refill_rate":1,"interval_seconds":86400`, freeRequests))
	return w
}

const freeRequests = 11

// putPlan gives the customers NAME:* limits of requests, tokens and concurrency.
func (w *world) putPlan(name, requests string) {
	var p client.Policy
	w.must(json.Unmarshal(fmt.Appendf(nil, `{"name":%q,"match":"%[1]s:*","limits":[{"name":"requests","unit":"requests",%s},
		{"name":"monthly","unit":"tokens","capacity":20000000,"window":{"unit":"month"}},
		{"name":"parallel","unit":"concurrency","capacity":10}]}`, name, requests), &p))
	_, err := w.Nodes()[0].Client.Policies.Put(w.t.Context(), p)
	w.must(err)
	_, err = cluster.Converged(w.t.Context(), w.Nodes()...)
	w.must(err)
}

// start starts a server, and waits until it listens.
func (w *world) start(addr string, argv ...string) *process.Process {
	p := w.launch(argv...)
	w.must(w.until(func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	}))
	return p
}

// launch starts a program, which ends with the test.
func (w *world) launch(argv ...string) *process.Process {
	p, err := process.Start(process.Command{Argv: argv, Log: filepath.Join(w.t.TempDir(), "log")})
	w.must(err)
	w.t.Cleanup(func() {
		_ = p.Kill() // It may have ended.
		if w.t.Failed() && p.Log() != "" {
			w.t.Logf("%v said:\n%.1500s", argv, p.Log())
		}
	})
	return p
}

// worker is a process of a service.
type worker struct {
	kind
	*process.Process
	route, addr string
}

func (w *world) startWorker(k kind, route string) *worker {
	addr, err := process.FreeAddr()
	w.must(err)
	_, port, _ := net.SplitHostPort(addr)
	argv := []string{*sidecarBinary, "sidecar", "--listen", addr, "--addr", w.routes[route], "--model", "openai=" + w.modelURL}
	if k.argv != nil {
		argv = append(append([]string{}, k.argv...), port, w.routes[route], w.modelURL)
	}
	return &worker{k, w.start(addr, argv...), route, addr}
}

// customer returns a name that only this worker uses.
func (k *worker) customer(prefix string) string {
	return strings.NewReplacer(" ", "-", ",", "").Replace(prefix + "." + k.name + "." + k.route)
}

// call returns an error unless the customer gets the answer of the model.
func (k *worker) call(ctx context.Context, customer string) error {
	body := fmt.Sprintf(`{"model":"acme-1","max_tokens":500,"user":%q,"messages":[{"role":"user","content":"Hello"}]}`, customer)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+k.addr+"/openai/v1/chat/completions", strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header = http.Header{"Content-Type": {"application/json"}, "X-Clawd-Agent": {customer}, "Authorization": {"Bearer made-up"}}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s gets %d: %.200s", customer, response.StatusCode, answer)
	}
	return err
}
