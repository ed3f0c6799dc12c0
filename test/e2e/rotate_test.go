//go:build system

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/witness"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

// guarded is a cluster of three nodes with all protections: TLS and API keys for callers, certificates between nodes,
// and encrypted gossip. The operator uses the real commands.
type guarded struct {
	bin, dir string
	*cluster.Cluster
	nodes []*cluster.Node
	load  *bearer // of the callers
}

// bearer sends a key that can be replaced while requests are in progress.
type bearer struct {
	http.RoundTripper
	mu  sync.RWMutex
	key string
}

func (b *bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+b.key)
	return b.RoundTripper.RoundTrip(r)
}

// use replaces the key, and returns when the calls with the old one are answered, so that the caller can revoke it at
// once.
func (b *bearer) use(key string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.key = key
}

func startGuarded(t *testing.T) *guarded {
	t.Helper()
	bin, err := cluster.Binary()
	must(t, err)
	g := &guarded{bin: bin, dir: t.TempDir(), Cluster: newCluster(t)}
	g.clawd(t, "key", "new", "--out", g.path("admin.key"))
	g.clawd(t, "ca", "init", "--dir", g.path("ca"))
	g.clawd(t, "ca", "issue", "server", "--dir", g.path("ca"), "--out", g.dir, "--for", "server", "--host", "127.0.0.1")
	must(t, os.WriteFile(g.path("gossip.key"), []byte("AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n"), 0o600))
	must(t, os.WriteFile(g.path("peer-ca.crt"), []byte(g.read(t, "ca/ca.crt")+"\n"), 0o600))
	for _, name := range []string{"a", "b", "c"} {
		g.clawd(t, "ca", "issue", name, "--dir", g.path("ca"), "--out", g.dir)
		g.nodes = append(g.nodes, add(t, g.Cluster, name, "--gossip-key-file", g.path("gossip.key"), "--admin-key-file", g.path("admin.key"),
			"--tls-cert-file", g.path("server.crt"), "--tls-key-file", g.path("server.key"), "--peer-ca-file", g.path("peer-ca.crt"),
			"--peer-cert-file", g.path(name+".crt"), "--peer-key-file", g.path(name+".key")))
	}
	admin := g.read(t, "admin.key")
	// With the default of two idle connections, each further request in progress would cost a handshake. On a busy machine, the
	// handshakes then delay the answers, which leads to more handshakes. The transport also dials connections that it then does not need.
	// It must drop them well before a node does, which waits 10 s for the first request.
	g.load = &bearer{RoundTripper: &http.Transport{TLSClientConfig: g.trust(t), MaxIdleConnsPerHost: 256, IdleConnTimeout: 3 * time.Second}}
	g.load.use(admin)
	for _, n := range g.nodes {
		n.Client, err = client.New("https://"+n.HTTP, client.Options{HTTPClient: &http.Client{Transport: g.load}, MaxRetries: -1, Timeout: patience})
		must(t, err)
		must(t, n.Launch())
	}
	must(t, g.Assembled(within(t, patience), g.nodes...))
	return g
}

func (g *guarded) path(name string) string { return filepath.Join(g.dir, name) }

func (g *guarded) read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(g.path(name))
	must(t, err)
	return strings.TrimSpace(string(text))
}

// trust has the certificates by which callers and nodes verify the servers.
func (g *guarded) trust(t *testing.T) *tls.Config {
	t.Helper()
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM([]byte(g.read(t, "ca/ca.crt"))) {
		t.Fatal("no authority")
	}
	return &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
}

// clawd runs a command of the operator.
func (g *guarded) clawd(t *testing.T, args ...string) {
	t.Helper()
	must(t, g.try(t, args...))
}

// try runs a command that may fail.
func (g *guarded) try(t *testing.T, args ...string) error {
	t.Helper()
	cmd := exec.CommandContext(within(t, patience), g.bin, args...)
	cmd.Env = append(os.Environ(), "CLAWD_CA_FILE="+g.path("ca/ca.crt"), "OPENCLAW_API_KEY="+g.admin())
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("clawd %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// admin is the first key of the file; empty before there is one.
func (g *guarded) admin() string {
	text, _ := os.ReadFile(g.path("admin.key"))
	first, _, _ := strings.Cut(string(text), "\n")
	return first
}

// as is a caller of a node with a key of its own.
func (g *guarded) as(t *testing.T, n *cluster.Node, key string) *client.Client {
	t.Helper()
	c, err := client.New("https://"+n.HTTP, client.Options{
		APIKey: key, HTTPClient: &http.Client{Transport: &http.Transport{TLSClientConfig: g.trust(t), DisableKeepAlives: true}}, MaxRetries: -1, Timeout: patience,
	})
	must(t, err)
	return c
}

// everywhere waits until a key is accepted at all nodes, or refused at all.
func (g *guarded) everywhere(t *testing.T, key string, accepted bool) {
	t.Helper()
	must(t, cluster.Until(within(t, patience), func(ctx context.Context) error {
		for _, n := range g.nodes {
			_, err := g.as(t, n, key).Keys.WhoAmI(ctx)
			if refused := errors.Is(err, client.ErrUnauthorized); refused == accepted || err != nil && !refused {
				return fmt.Errorf("%s: accepted should be %v: %w", n.Name, accepted, err)
			}
		}
		return nil
	}))
}

// hangup has all nodes read their files again.
func (g *guarded) hangup(t *testing.T) {
	t.Helper()
	for _, n := range g.nodes {
		must(t, n.Process().Signal(syscall.SIGHUP))
	}
}

// shown returns the serial number of a listener's certificate.
func (g *guarded) shown(ctx context.Context, addr string) (string, error) {
	d := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}} // the test only reads the certificate
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.String(), nil
}

// renewed has an authority renew the named certificates, and waits until the listeners at the addresses present new
// ones.
func (g *guarded) renewed(t *testing.T, ca string, addresses map[string][]string) {
	t.Helper()
	before := map[string]string{}
	for name, list := range addresses {
		for _, addr := range list {
			serial, err := g.shown(within(t, patience), addr)
			must(t, err)
			before[addr] = serial
		}
		g.clawd(t, "ca", "issue", name, "--dir", g.path(ca), "--out", g.dir, "--for", map[bool]string{true: "server", false: "node"}[name == "server"], "--renew")
	}
	g.hangup(t)
	for addr, old := range before {
		must(t, cluster.Until(within(t, patience), func(ctx context.Context) error {
			if now, err := g.shown(ctx, addr); err != nil || now == old {
				return fmt.Errorf("%s shows the certificate it had: %w", addr, err)
			}
			return nil
		}))
	}
}

// The test rotates every secret that can be replaced at run time, under load. No call may fail, and no write may be
// lost.
func TestRunbookRotateEverySecretWhileNodesRun(t *testing.T) {
	t.Parallel()
	g := startGuarded(t)
	putPolicy(t, unlimited("unlimited", "load", ratelimit.Sync), g.nodes...)
	key, err := g.nodes[0].Client.Keys.Create(within(t, patience), client.NewAPIKey{Role: "operator"})
	must(t, err)
	g.everywhere(t, key.Key, true)
	g.load.use(key.Key)
	stop := underLoad(t, g.Cluster, g.nodes...)

	// Gossip. If the rotation is interrupted, usually by a slow member, the same command continues it.
	must(t, cluster.Until(within(t, patience), func(context.Context) error {
		return g.try(t, "gossip-key", "rotate", "--addr", "https://"+g.nodes[0].HTTP, "--key-file", g.path("gossip-2.key"), "--timeout", "1m")
	}))
	must(t, os.Rename(g.path("gossip-2.key"), g.path("gossip.key")))
	must(t, cluster.Until(within(t, patience), func(ctx context.Context) error {
		keys, err := g.as(t, g.nodes[1], g.admin()).Cluster.GossipKeys(ctx)
		if err == nil && (len(keys.Keys) != 1 || keys.Keys[0].InUse != 3) {
			err = fmt.Errorf("after the rotation: %+v", keys)
		}
		return err
	}))

	// Certificates: of the API, and of nodes for their peers.
	addresses := map[string][]string{}
	for _, n := range g.nodes {
		addresses["server"] = append(addresses["server"], n.HTTP)
		addresses[n.Name] = []string{n.Peer}
	}
	g.renewed(t, "ca", addresses)

	// The authority of the nodes: trust both, issue certificates from the new one, trust only the new one.
	delete(addresses, "server")
	g.clawd(t, "ca", "init", "--dir", g.path("ca-2"))
	both := g.read(t, "ca/ca.crt") + "\n" + g.read(t, "ca-2/ca.crt") + "\n"
	must(t, os.WriteFile(g.path("peer-ca.crt"), []byte(both), 0o600))
	g.hangup(t)
	g.renewed(t, "ca-2", addresses)
	must(t, os.WriteFile(g.path("peer-ca.crt"), []byte(g.read(t, "ca-2/ca.crt")+"\n"), 0o600))
	g.hangup(t)

	// The first key: the new one beside the old, then alone.
	old := g.admin()
	g.clawd(t, "key", "new", "--out", g.path("admin-2.key"))
	next := g.read(t, "admin-2.key")
	must(t, os.WriteFile(g.path("admin.key"), []byte(next+"\n"+old+"\n"), 0o600))
	g.hangup(t)
	g.everywhere(t, next, true)
	must(t, os.WriteFile(g.path("admin.key"), []byte(next+"\n"), 0o600))
	g.hangup(t)
	g.everywhere(t, old, false)

	// A caller's key.
	replaced, err := g.as(t, g.nodes[0], next).Keys.Rotate(within(t, patience), key.ID, time.Hour)
	must(t, err)
	g.everywhere(t, replaced.Key, true)
	g.load.use(replaced.Key)
	must(t, g.as(t, g.nodes[1], next).Keys.Revoke(within(t, patience), key.ID))
	g.everywhere(t, key.Key, false)

	// A restarted node has all new secrets.
	calm := g.Since()
	must(t, g.nodes[2].Stop())
	must(t, g.nodes[2].Launch())
	must(t, g.Assembled(within(t, patience), g.nodes...))
	stop()

	_, err = g.ExactAccount(within(t, patience), "load", g.nodes...)
	must(t, err)
	// Every call before the stop was answered.
	sum := witness.Sum(g.Book.Answers(func(a witness.Answer) bool { return a.Done < calm }))
	if sum.Errors > 0 || sum.Admitted == 0 {
		failed := g.Book.Answers(func(a witness.Answer) bool { return a.Err != nil })
		t.Errorf("while secrets were rotated: %+v; the first failures: %+v", sum, failed[:min(len(failed), 3)])
	}
}
