//go:build system

package abuse

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

// deployed is a cluster of three processes with the settings of a deployment.
type deployed struct {
	t        *testing.T
	bin, dir string
	settings settings
	scheme   string
	http     *http.Client
	nodes    []server
	admin    string // API key
}

// server is one of its processes.
type server struct {
	name               string
	http, peer, gossip string // addresses
	process            *process.Process
}

// TestDeployedSettings starts clusters with the settings that the package, the Terraform module and the Helm chart (see
// -rendered) write, and calls every node as each kind of caller.
func TestDeployedSettings(t *testing.T) {
	for name, s := range deployments(t) {
		t.Run(strings.ReplaceAll(name, " ", "_"), func(t *testing.T) {
			d := deploy(t, s)
			if !s.has("admin_key_file") {
				d.checkWithoutKeys()
				d.admin = d.firstKey()
			}
			d.checkCallers()
			if s.has("gossip_key_file") {
				d.checkHolderOfTheGossipKey()
			}
		})
	}
}

func deploy(t *testing.T, s settings) *deployed {
	t.Helper()
	bin, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	d := &deployed{t: t, bin: bin, dir: t.TempDir(), settings: s, scheme: "http", http: &http.Client{Timeout: time.Minute}}
	d.run("key", "new", "--out", "admin.key")
	d.run("ca", "init")
	d.run("ca", "issue", "web", "--for", "server", "--host", "127.0.0.1", "--out", "pki")
	for name, text := range map[string]string{"gossip.key": "Z29zc2lwLWtleS1vZi0zMi1ieXRlcy1mb3ItdGVzdHM=", "peer.secret": strings.Repeat("s", 32)} {
		if err := os.WriteFile(filepath.Join(d.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if s.has("tls_cert_file") {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(read(t, filepath.Join(d.dir, "clawd-ca", "ca.crt"))))
		d.scheme, d.http.Transport = "https", &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	}
	if s.has("admin_key_file") {
		d.admin = adminKey(t, d.dir)
	}
	if s.has("peer_ca_file") { // the chart names the certificate in the environment of the pod
		s["peer_cert_file"], s["peer_key_file"] = true, true
	}
	for _, name := range []string{"a", "b", "c"} {
		d.run("ca", "issue", name, "--out", "pki")
		d.start(name, d.settings.flags(t, d.files(name)))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for _, n := range d.nodes {
		if err := n.process.WaitReady(ctx, d.scheme+"://"+n.http); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

// files returns the secrets of a node, by setting.
func (d *deployed) files(node string) map[string]string {
	return map[string]string{
		"gossip_key_file": "gossip.key", "admin_key_file": "admin.key", "peer_secret_file": "peer.secret",
		"peer_ca_file": "clawd-ca/ca.crt", "peer_cert_file": "pki/" + node + ".crt", "peer_key_file": "pki/" + node + ".key",
		"tls_cert_file": "pki/web.crt", "tls_key_file": "pki/web.key",
	}
}

func (d *deployed) start(name string, flags []string) server {
	d.t.Helper()
	serve, err := cluster.OnLoopback(name)
	if err != nil {
		d.t.Fatal(err)
	}
	flags = slices.Clone(flags)
	for _, other := range d.nodes {
		flags = append(flags, "--join", other.gossip)
	}
	n := server{name: name, http: serve.HTTP, peer: serve.Peer, gossip: serve.Gossip}
	n.process = serve.StartIn(d.t, process.Command{Argv: []string{d.bin}, Dir: d.dir, Env: d.environment(), HTTP: d.http}, flags...)
	d.nodes = append(d.nodes, n)
	return n
}

// environment keeps the owner secret of the test apart from that of the user.
func (d *deployed) environment() []string { return []string{"XDG_STATE_HOME=" + d.dir} }

func (d *deployed) run(args ...string) string {
	d.t.Helper()
	c := exec.Command(d.bin, args...)
	c.Dir, c.Env = d.dir, append(os.Environ(), d.environment()...)
	out, err := c.CombinedOutput()
	if err != nil {
		d.t.Fatalf("clawd %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

func (d *deployed) firstKey() string {
	d.t.Helper()
	for _, word := range strings.Fields(d.run("key", "create", "--role", "admin", "--addr", "http://"+d.nodes[0].http)) {
		if strings.HasPrefix(word, "ock_") && len(word) > 50 {
			return word
		}
	}
	d.t.Fatal("clawd key create printed no key")
	return ""
}

// caller is a sender of requests.
type caller struct{ name, key, host string }

// ask returns the status and the body; 0 if the server ends the connection.
func (d *deployed) ask(by caller, method, url, body string) (int, string) {
	d.t.Helper()
	req, err := http.NewRequestWithContext(d.t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		d.t.Fatal(err)
	}
	req.Host = by.host
	if by.host != "" {
		req.Header.Set("Origin", "http://"+by.host)
	}
	if by.key != "" {
		req.Header.Set("Authorization", "Bearer "+by.key)
	}
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := d.http.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(text)
}

func (d *deployed) expect(by caller, route, body string, want ...int) {
	d.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	for _, n := range d.nodes {
		if status, text := d.ask(by, method, d.scheme+"://"+n.http+path, body); !slices.Contains(want, status) {
			d.t.Errorf("%s as %s on node %s: %d, want %d\n%s", route, by.name, n.name, status, want, text)
		}
	}
}

var (
	nobody  = caller{name: "nobody"}
	webPage = caller{name: "a web page with a domain name of its own", host: "page.example"}
)

// checkWithoutKeys checks that a new installation serves its own machine, but no web page, and creates no key for any
// caller.
func (d *deployed) checkWithoutKeys() {
	d.t.Helper()
	d.expect(nobody, "POST /v1/agents/x/consume", `{"tokens":1}`, http.StatusOK)
	d.expect(nobody, "POST /v1/keys", `{"role":"admin"}`, http.StatusForbidden)
	for _, route := range []string{"GET /v1/kv", "GET /v1/cluster", "GET /v1/agents", "GET /metrics", "GET /v1/stream/stats?once=1"} {
		d.expect(webPage, route, "", http.StatusForbidden)
	}
	d.expect(webPage, "POST /v1/keys", `{"role":"admin"}`, http.StatusForbidden)
	d.checkPeerListeners(nobody, webPage)
}

// checkCallers checks that each key gets exactly the rights of its role.
func (d *deployed) checkCallers() {
	d.t.Helper()
	admin := caller{name: "an administrator", key: d.admin}
	first := d.scheme + "://" + d.nodes[0].http
	if status, text := d.ask(admin, http.MethodPut, first+"/v1/kv/launch", `"hidden"`); status >= 300 {
		d.t.Fatalf("the administrator cannot write: %d %s", status, text)
	}
	status, text := d.ask(admin, http.MethodPost, first+"/v1/keys", `{"role":"consumer","tenant":"acme"}`)
	_, key, _ := strings.Cut(text, `"key":"`)
	key, _, _ = strings.Cut(key, `"`)
	if status != http.StatusCreated || key == "" {
		d.t.Fatalf("the administrator cannot create a key: %d %s", status, text)
	}
	consumer := caller{name: "a consumer of another tenant", key: key}
	d.await("the key and the value reach all nodes", func() bool {
		return !slices.ContainsFunc(d.nodes, func(n server) bool {
			known, _ := d.ask(consumer, http.MethodGet, d.scheme+"://"+n.http+"/v1/whoami", "")
			stored, _ := d.ask(admin, http.MethodGet, d.scheme+"://"+n.http+"/v1/kv/launch", "")
			return known != http.StatusOK || stored != http.StatusOK
		})
	})
	for _, r := range []struct {
		route, body     string
		consumer, admin int
	}{
		{"GET /livez", "", 200, 200},
		{"GET /v1/kv/launch", "", 404, 200},
		{"POST /v1/agents/x/consume", `{"tokens":1}`, 200, 200},
		{"GET /v1/cluster", "", 403, 200},
		{"GET /v1/keys", "", 403, 200},
		{"GET /v1/audit", "", 403, 200},
		{"GET /metrics", "", 403, 200},
		{"GET /v1/stream/stats?once=1", "", 403, 200},
	} {
		stranger := http.StatusUnauthorized
		if r.route == "GET /livez" {
			stranger = http.StatusOK
		}
		d.expect(nobody, r.route, r.body, stranger)
		d.expect(webPage, r.route, r.body, stranger)
		d.expect(consumer, r.route, r.body, r.consumer)
		d.expect(admin, r.route, r.body, r.admin)
	}
	for _, by := range []caller{nobody, webPage, consumer, admin} {
		for _, path := range []string{"/v1/snapshot", "/v1/pulse", "/debug/pprof/cmdline"} {
			d.expect(by, "GET "+path, "", http.StatusNotFound, http.StatusUnauthorized)
		}
	}
	d.checkPeerListeners(nobody, webPage, consumer, admin)
}

// checkPeerListeners: only nodes use the listeners for nodes. Without a peer secret
// or certificates, these also give the digest to the user of the node.
func (d *deployed) checkPeerListeners(callers ...caller) {
	d.t.Helper()
	for _, n := range d.nodes {
		for _, by := range callers {
			paths := []string{"/v1/snapshot", "/v1/digest", "/v1/pulse", "/metrics"}
			if !d.settings.has("peer_secret_file") && !d.settings.has("peer_ca_file") && by.host == "" {
				paths = []string{"/v1/snapshot", "/v1/pulse"}
			}
			for _, path := range paths {
				for _, scheme := range []string{"http", "https"} {
					status, text := d.ask(by, http.MethodGet, scheme+"://"+n.peer+path, "")
					if !slices.Contains([]int{0, http.StatusBadRequest, http.StatusForbidden}, status) {
						d.t.Errorf("%s on the peer listener of %s as %s: %d\n%.200q", path, n.name, by.name, status, text)
					}
				}
			}
		}
	}
}

// checkHolderOfTheGossipKey: a node that has the gossip key, but neither the peer
// secret nor a certificate of the cluster, gets no data, nor does a server that it
// advertises, and its administrator is none of the cluster.
func (d *deployed) checkHolderOfTheGossipKey() {
	d.t.Helper()
	d.run("key", "new", "--out", "foreign.key")
	if err := os.WriteFile(filepath.Join(d.dir, "foreign.secret"), []byte(strings.Repeat("f", 32)), 0o600); err != nil {
		d.t.Fatal(err)
	}
	members := slices.Clone(d.nodes)
	advertised := listen(d.t)
	flags := []string{"--advertise-peer", advertised.Listener.Addr().String(), "--gossip-key-file", "gossip.key", "--peer-secret-file", "foreign.secret", "--admin-key-file", "foreign.key", "--sync-wait", "1s"}
	if cluster, ok := d.settings["cluster"].(string); ok {
		flags = append(flags, "--cluster", cluster)
	}
	foreign := d.start("foreign", flags)
	d.nodes = members
	admin := caller{name: "an administrator", key: d.admin}
	d.await("the members try to reach the advertised server", func() bool { return advertised.connections.Load() > 0 })
	d.expect(admin, "PUT /v1/kv/launch", `"hidden"`, http.StatusOK, http.StatusCreated, http.StatusNoContent)
	d.await("the foreign node tries to reach the others", func() bool {
		return strings.Contains(foreign.process.Log(), "a member refuses this node") || strings.Contains(foreign.process.Log(), "cannot load the state")
	})
	by := caller{name: "the administrator of the foreign node", key: strings.TrimSpace(lastKey(read(d.t, filepath.Join(d.dir, "foreign.key"))))}
	if status, text := d.ask(by, http.MethodGet, "http://"+foreign.http+"/v1/kv/launch", ""); status == http.StatusOK || strings.Contains(text, "hidden") {
		d.t.Errorf("the foreign node has data of the cluster: %d %s", status, text)
	}
	d.expect(by, "GET /v1/kv/launch", "", http.StatusUnauthorized)
	d.expect(admin, "GET /v1/kv/launch", "", http.StatusOK)
	if n := advertised.leaks.Load(); n > 0 {
		d.t.Errorf("the advertised server got the data of the cluster in %d requests", n)
	}
}

// eavesdropper is a server that records any data it receives.
type eavesdropper struct {
	*httptest.Server
	connections, leaks atomic.Int64
}

func listen(t *testing.T) *eavesdropper {
	e := &eavesdropper{}
	e.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(io.LimitReader(r.Body, 4<<20)); bytes.Contains(body, []byte("hidden")) {
			e.leaks.Add(1)
		}
		w.WriteHeader(http.StatusForbidden)
	}))
	e.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		if s == http.StateNew {
			e.connections.Add(1)
		}
	}
	e.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError) // handshakes of nodes with certificates
	e.Start()
	t.Cleanup(e.Close)
	return e
}

func lastKey(text string) string { return text[strings.LastIndex(text, "ock_"):] }

// patient is how long a condition may take, on a busy machine too.
const patient = time.Minute

func (d *deployed) await(what string, holds func() bool) {
	d.t.Helper()
	for end := time.Now().Add(patient); !holds(); wait(50 * time.Millisecond) {
		if time.Now().After(end) {
			for _, n := range d.nodes {
				d.t.Logf("node %s:\n%s", n.name, tail(n.process.Log()))
			}
			d.t.Errorf("not within %v: %s", patient, what)
			return
		}
	}
}
