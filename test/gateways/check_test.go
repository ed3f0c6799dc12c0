package gateways

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/node"
	"github.com/openclaw/clawd/test/process"
)

const guide = "../../docs/guide/gateways.md"

// block returns the first fenced block of the guide in a language.
func block(t *testing.T, language string) string {
	t.Helper()
	return blocks(t, guide, language)[0]
}

// blocks returns the fenced blocks of a page in a language.
func blocks(t *testing.T, path, language string) (list []string) {
	t.Helper()
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, rest := range strings.Split(string(page), "\n```"+language+"\n")[1:] {
		text, _, _ := strings.Cut(rest, "\n```")
		list = append(list, text+"\n")
	}
	if len(list) == 0 {
		t.Fatalf("%s has no block in %s", path, language)
	}
	return list
}

// gateway is a program with the configuration in the guide.
type gateway struct {
	files   map[string]string // by name; the addresses and the key are those of the guide
	command []string          // in the directory of the files
}

// start runs the program in front of an application and a node, and returns its address.
func (g gateway) start(t *testing.T, app, check, key string) (url string) {
	t.Helper()
	addr, err := process.FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	pairs := []string{"ock_KEY", key, "$DIR", dir}
	for port, used := range map[string]string{"8000": addr, "9000": app, "8090": check, "8083": check} {
		const ofEnvoy = ", port_value: "
		pairs = append(pairs, "127.0.0.1:"+port, used, "127.0.0.1"+ofEnvoy+port, strings.Replace(used, ":", ofEnvoy, 1))
	}
	real := strings.NewReplacer(pairs...)
	for name, text := range g.files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(real.Replace(text)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(g.command[0], g.command[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, log, log
	cmd.Env = append(os.Environ(), "HOME="+dir)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait()
		close(ended)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-ended
		if text, err := os.ReadFile(log.Name()); err == nil && t.Failed() {
			t.Logf("%s said:\n%s", g.command[0], text)
		}
		_ = log.Close()
	})
	deadline := time.Now().Add(patience)
	for {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			_ = c.Close()
			if get(t, "http://"+addr, "", nil).StatusCode != http.StatusNotFound { // Traefik listens before it has its routes
				return "http://" + addr
			}
		}
		select {
		case <-ended:
			t.Fatalf("%s ended", g.command[0])
		case <-time.After(10 * time.Millisecond):
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s does not serve: %v", g.command[0], err)
		}
	}
}

// The configurations in the guide limit each user, whatever headers the user sends.
func TestConfigurationsOfGateways(t *testing.T) {
	run(t, "../../scripts/need.sh", "nginx=nginx-light", "haproxy=haproxy", "caddy=caddy")
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")
	n, key := startNode(t)
	served := make(chan string, 100)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		served <- r.URL.Path
		if r.URL.Path == "/forbidden" {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	t.Cleanup(app.Close)
	const hash = "$2a$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW" // of the password, bcrypt with the lowest cost
	for name, g := range map[string]gateway{
		"nginx": {map[string]string{
			"nginx.conf": "user root; daemon off; master_process off; pid $DIR/pid; error_log stderr; events {}\nhttp { access_log off;\n" + block(t, "nginx") + "}\n",
			"users":      "ada:{PLAIN}secret\n",
		}, []string{"nginx", "-p", ".", "-c", "nginx.conf"}},
		"Caddy": {map[string]string{
			"Caddyfile": "{\n  admin off\n}\n" + strings.Replace(block(t, "caddy"), "PASSWORD_HASH", hash, 1),
		}, []string{"caddy", "run", "--config", "Caddyfile", "--adapter", "caddyfile"}},
		"Traefik": {map[string]string{
			"traefik.yaml": "global: {checkNewVersion: false, sendAnonymousUsage: false}\nentryPoints: {web: {address: '127.0.0.1:8000'}}\nproviders: {file: {filename: routes.yaml}}\n",
			"routes.yaml":  strings.Replace(block(t, "yaml"), "PASSWORD_HASH", hash, 1),
		}, []string{run(t, "./traefik.sh"), "--configFile", "traefik.yaml"}},
		"HAProxy": {map[string]string{
			"haproxy.cfg": block(t, "haproxy"), "clawd.lua": block(t, "lua"),
		}, []string{"haproxy", "-db", "-f", "haproxy.cfg"}},
	} {
		t.Run(name, func(t *testing.T) {
			limit(t, n, "ada", 3)
			url := g.start(t, strings.TrimPrefix(app.URL, "http://"), n.Gateways().Check, key)
			if resp := get(t, url+"/", "", nil); resp.StatusCode != http.StatusUnauthorized {
				t.Errorf("without a user: %d", resp.StatusCode)
			}
			for i, want := range []int{200, 403, 200, 429, 429} {
				path := fmt.Sprintf("/%d", i)
				if want == 403 { // of the application, which the gateway must not take for a denial
					path = "/forbidden"
				}
				resp := get(t, url+path, "ada", http.Header{"X-Clawd-Agent": {"other"}, "X-Clawd-Tokens": {"2"}})
				if resp.StatusCode != want || want == 429 && resp.Header.Get("Retry-After") == "" {
					t.Errorf("call %d: %d %v, want %d", i, resp.StatusCode, resp.Header, want)
				}
			}
			if len(served) != 3 {
				t.Errorf("%d calls reached the application, want 3", len(served))
			}
			for len(served) > 0 {
				<-served
			}
		})
	}
}

// limit gives an agent a new bucket that does not refill within the test.
func limit(t *testing.T, n *node.Node, agent string, tokens int64) {
	t.Helper()
	policy := map[string]any{"capacity": tokens, "refill_rate": 1, "interval_seconds": 86400}
	if status := callNode(t, n, adminKey, http.MethodPut, "/v1/policies/"+url.PathEscape(agent), policy, nil); status >= 300 {
		t.Fatalf("put a policy: %d", status)
	}
	if status := callNode(t, n, adminKey, http.MethodPost, "/v1/agents/"+url.PathEscape(agent)+"/reset", nil, nil); status >= 300 {
		t.Fatalf("reset an agent: %d", status)
	}
}

func get(t *testing.T, url, user string, header http.Header) *http.Response {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, values := range header {
		req.Header[name] = values
	}
	if user != "" {
		req.SetBasicAuth(user, "secret")
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	return resp
}
