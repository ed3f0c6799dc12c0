//go:build system

package gateways

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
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

// edited returns the gateway with a change of its files, which must have an effect.
func (g gateway) edited(t *testing.T, pattern, replacement string) gateway {
	t.Helper()
	files := map[string]string{}
	for name, text := range g.files {
		files[name] = regexp.MustCompile(pattern).ReplaceAllString(text, replacement)
	}
	if maps.Equal(files, g.files) {
		t.Fatalf("the configuration of %s lacks %s", g.command[0], pattern)
	}
	return gateway{files, g.command}
}

// patient returns the gateway with timeouts that a busy machine does not exceed.
func (g gateway) patient(t *testing.T) gateway {
	t.Helper()
	return g.edited(t, `\b(1s|0\.25s|2s)\b`, "120s")
}

// allowing returns the gateway with the change that a comment in its configuration describes.
func (g gateway) allowing(t *testing.T) gateway {
	t.Helper()
	return g.edited(t, `\w+(\W*)  # without clawd: (.*) allows`, "${2}${1}")
}

// start runs the program in front of an application and two nodes, and returns its address. The key must not reach its log.
func (g gateway) start(t *testing.T, app string, nodes *relays, key string) (url string) {
	t.Helper()
	addr, own := freeAddr(t), freeAddr(t)
	dir := t.TempDir()
	pairs := []string{"ock_KEY", key, "$DIR", dir}
	for port, used := range map[string]string{"8000": addr, "9000": app, "8099": own, "8090": nodes.gateway, "8083": nodes.gateway, "8080": nodes.api} {
		pairs = append(pairs, port, portOf(used))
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
		text, err := os.ReadFile(log.Name())
		if err != nil || strings.Contains(string(text), key) {
			t.Errorf("the log has the key, or cannot be read: %v", err)
		}
		if t.Failed() {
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

func freeAddr(t *testing.T) string {
	t.Helper()
	addr, err := process.FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

func portOf(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }

// httpGateways returns the gateways that use checks.
func httpGateways(t *testing.T) map[string]gateway {
	t.Helper()
	run(t, "../../tools/need.sh", "nginx=nginx-light", "haproxy=haproxy", "caddy=caddy")
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")
	file := func(name string) string {
		text, err := os.ReadFile("../../deploy/gateways/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	const hash = "$2a$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW" // of the password, bcrypt with the lowest cost
	return map[string]gateway{
		"nginx": {map[string]string{
			"nginx.conf": "user root; daemon off; master_process off; pid $DIR/pid; error_log stderr; events {}\nhttp { access_log off;\n" + block(t, "nginx") + "}\n",
			"users":      "ada:{PLAIN}secret\n",
		}, []string{"nginx", "-p", ".", "-c", "nginx.conf"}},
		"Caddy": {map[string]string{
			"Caddyfile": "{\n  admin off\n}\n" + strings.Replace(block(t, "caddy"), "PASSWORD_HASH", hash, 1),
		}, []string{"caddy", "run", "--config", "Caddyfile", "--adapter", "caddyfile"}},
		"Traefik": {map[string]string{
			"traefik.yaml": "global: {checkNewVersion: false, sendAnonymousUsage: false}\nproviders: {file: {filename: routes.yaml}}\n" +
				"entryPoints: {web: {address: '127.0.0.1:8000'}, checks: {address: '127.0.0.1:8099'}}\n",
			"routes.yaml": strings.Replace(block(t, "yaml"), "PASSWORD_HASH", hash, 1),
		}, []string{run(t, "../../tools/conda-tool.sh", "traefik", "traefik", "3.7.1"), "--configFile", "traefik.yaml"}},
		"HAProxy": {map[string]string{
			"haproxy.cfg": file("haproxy.cfg"), "clawd.lua": file("clawd.lua"),
		}, []string{"haproxy", "-db", "-f", "haproxy.cfg"}},
	}
}

// The configurations in the guide limit each user, whatever headers the user sends.
func TestConfigurationsOfGateways(t *testing.T) {
	n, key := startNode(t)
	served := make(chan string, 100)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		served <- r.URL.Path
		if strings.Contains(r.Header.Get("Authorization"), key) {
			t.Error("the application has received the key")
		}
		if r.URL.Path == "/forbidden" {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	t.Cleanup(app.Close)
	for name, g := range httpGateways(t) {
		t.Run(name, func(t *testing.T) {
			limit(t, n, "ada", 3)
			url := g.patient(t).start(t, app.Listener.Addr().String(), relay(t, n, n.Gateways().Check), key)
			if resp := get(t, url+"/", "", nil); resp.StatusCode != http.StatusUnauthorized {
				t.Errorf("without a user: %d", resp.StatusCode)
			}
			for i, want := range []int{200, 403, 200, 429, 429} {
				path := fmt.Sprintf("/%d?deny_status=403", i)
				if want == 403 { // of the application, which the gateway must not take for a denial
					path = "/forbidden"
				}
				resp := get(t, url+path, "ada", http.Header{"X-Clawd-Agent": {"other"}, "X-Clawd-Tokens": {"2"}})
				if resp.StatusCode != want || want == 429 && resp.Header.Get("Retry-After") == "" {
					t.Errorf("call %d: %d %v, want %d", i, resp.StatusCode, resp.Header, want)
				}
				if i == 0 && name != "Traefik" && !strings.HasPrefix(resp.Header.Get("RateLimit"), `"ada";r=2;`) {
					t.Errorf("call 0 has the fields %v, want RateLimit", resp.Header)
				}
			}
			if len(served) != 3 {
				t.Errorf("%d calls reached the application, want 3", len(served))
			}
			url = g.allowing(t).patient(t).start(t, app.Listener.Addr().String(), relay(t, n, n.Gateways().Check), "ock_wrong")
			if resp := get(t, url+"/", "ada", nil); resp.StatusCode < 400 || len(served) > 3 {
				t.Errorf("with a wrong key: %d", resp.StatusCode)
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
