//go:build system

package abuse

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

// The limits of the nodes, small enough to be reached quickly.
const (
	maxConnections = 400
	perAddress     = 150
	maxWatchers    = 50
	maxMemory      = 600 << 20 // resident memory of one node after all attacks
	maxHeld        = 16 << 20
)

// patience is the nodes' timeout for heads, bodies and responses.
var patience = time.Second

// The client addresses on this machine.
const (
	neighbourAt  = "127.0.0.2"
	enemyAt      = "127.0.0.3"
	accompliceAt = "127.0.0.4"
)

// stage has the targets of the attacks: a node with plain HTTP and a node with TLS, and a neighbour of the first.
type stage struct {
	plain, secure   *process.Process
	http, tls, peer string // addresses
	enemy           string // a key of role consumer of the tenant "enemy"
	trust           *tls.Config
	neighbour       *neighbour
	memory          *memory
}

func newStage(t *testing.T) *stage {
	t.Helper()
	bin, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	run := func(args ...string) {
		t.Helper()
		c := exec.Command(bin, args...)
		c.Dir = dir
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("clawd %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	run("key", "new", "--out", "admin.key")
	run("ca", "init")
	run("ca", "issue", "web", "--for", "server", "--host", "127.0.0.1", "--out", "pki")
	if err := os.WriteFile(filepath.Join(dir, "peer.secret"), []byte(strings.Repeat("s", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	s := &stage{}
	s.plain, s.http, s.peer = launch(t, bin, dir, "plain")
	s.secure, s.tls, _ = launch(t, bin, dir, "secure", "--tls-cert-file", "pki/web.crt", "--tls-key-file", "pki/web.key")
	s.trust = &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}} // the test has started this server itself
	s.ready(t)
	admin := s.client(t, adminKey(t, dir))
	key := func(tenant string) string {
		t.Helper()
		k, err := admin.Keys.Create(t.Context(), client.NewAPIKey{Role: "consumer", Tenant: tenant})
		if err != nil {
			t.Fatal(err)
		}
		return k.Key
	}
	s.enemy = key("enemy")
	s.neighbour = newNeighbour(s.http, key("neighbour"))
	s.memory = watchMemory(t, s.plain.PID(), s.secure.PID())
	return s
}

func launch(t *testing.T, bin, dir, name string, flags ...string) (p *process.Process, http, peer string) {
	t.Helper()
	serve, err := cluster.OnLoopback(name)
	if err != nil {
		t.Fatal(err)
	}
	usual := []string{
		"--admin-key-file", "admin.key", "--peer-secret-file", "peer.secret", "--hot-agents", "20000", "--log-format", "text",
		"--max-connections", fmt.Sprint(maxConnections), "--max-connections-per-address", fmt.Sprint(perAddress),
		"--max-watchers", fmt.Sprint(maxWatchers), "--max-held-bytes", "16MiB",
		"--header-timeout", patience.String(), "--body-timeout", patience.String(), "--answer-timeout", patience.String(),
	}
	return serve.StartIn(t, process.Command{Argv: []string{bin}, Dir: dir}, append(usual, flags...)...), serve.HTTP, serve.Peer
}

func (s *stage) ready(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if err := s.plain.WaitReady(ctx, "http://"+s.http); err != nil {
		t.Fatal(err)
	}
	for ctx.Err() == nil {
		if c, err := tls.Dial("tcp", s.tls, s.trust); err == nil {
			_ = c.Close()
			return
		}
		wait(20 * time.Millisecond)
	}
	t.Fatal("the node with TLS is not ready")
}

func adminKey(t testing.TB, dir string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, "admin.key"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "ock_") {
			return line
		}
	}
	t.Fatalf("no key in %q", b)
	return ""
}

func (s *stage) client(t *testing.T, key string) *client.Client {
	t.Helper()
	c, err := client.New("http://"+s.http, client.Options{APIKey: key, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// alive reports whether both processes still run.
func (s *stage) alive(t *testing.T) {
	t.Helper()
	for _, p := range []*process.Process{s.plain, s.secure} {
		select {
		case <-p.Exited():
			t.Fatalf("a node has ended; it said:\n%s", tail(p.Log()))
		default:
		}
	}
}

// inspect checks the logs of the nodes.
func (s *stage) inspect(t *testing.T) {
	t.Helper()
	for _, p := range []*process.Process{s.plain, s.secure} {
		for line := range strings.Lines(p.Log()) {
			if strings.Contains(line, "panic") || strings.Contains(line, "level=ERROR") || strings.Contains(line, "goroutine ") {
				t.Errorf("a node said: %s", line)
			}
		}
	}
}

func tail(s string) string { return s[max(0, len(s)-4000):] }

// wait sleeps on purpose, because attacks have a duration.
func wait(d time.Duration) {
	timer := time.NewTimer(d)
	<-timer.C
}

// memory is the largest resident size of some processes. The kernel records it, so no short peak is missed.
type memory struct {
	tb   testing.TB
	pids []int
}

func watchMemory(tb testing.TB, pids ...int) *memory { return &memory{tb, pids} }

// reset lowers the peak to the present size.
func (m *memory) reset() {
	const resetPeak = "5"
	for _, pid := range m.pids {
		if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte(resetPeak), 0o600); err != nil {
			m.tb.Error(err)
		}
	}
}

func (m *memory) peak() (most int64) {
	for _, pid := range m.pids {
		var kb int64
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err == nil {
			_, value, _ := strings.Cut(string(status), "VmHWM:")
			_, err = fmt.Sscan(value, &kb)
		}
		if err != nil {
			m.tb.Errorf("the memory of process %d is unknown: %v", pid, err)
		}
		most = max(most, kb<<10)
	}
	return most
}
