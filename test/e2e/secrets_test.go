//go:build system

package e2e

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
)

// No secret that a node receives or creates appears in its log, the process list, metrics, listings, errors, audit log,
// debug bundle or data directory.
func TestNoSecretIsDisclosed(t *testing.T) {
	t.Parallel()
	f := newCluster(t)
	dir := t.TempDir()
	secrets := map[string]string{ // by what they are
		"peer secret":  "a-secret-between-the-nodes-of-this-test-4711",
		"gossip key":   base64.StdEncoding.EncodeToString([]byte("gossip-key-of-this-test-32-bytes")),
		"wrong key":    "ock_0123456789abcdef_" + strings.Repeat("Wr0ng-", 7) + "x",
		"wrong bearer": "no-key-at-all-but-somebodys-password",
	}
	adminFile := filepath.Join(dir, "admin.key")
	bin, err := cluster.Binary()
	must(t, err)
	out, err := exec.Command(bin, "key", "new", "--out", adminFile).CombinedOutput()
	must(t, err)
	admin, err := os.ReadFile(adminFile)
	must(t, err)
	secrets["admin key"] = strings.TrimSpace(string(admin))
	file := func(name, content string) string {
		path := filepath.Join(dir, name)
		must(t, os.WriteFile(path, []byte(content+"\n"), 0o600))
		return path
	}
	n := add(t, f, "a", "--admin-key-file", adminFile, "--log-level", "debug", "--access-log", "1",
		"--peer-secret-file", file("peer", secrets["peer secret"]), "--gossip-key-file", file("gossip", secrets["gossip key"]))
	must(t, n.Start(within(t, patience)))
	said := map[string][]byte{"clawd key new": out}

	c, err := client.New(baseOf(n), client.Options{APIKey: secrets["admin key"]})
	must(t, err)
	made, err := c.Keys.Create(t.Context(), client.NewAPIKey{Role: "consumer", Tenant: "acme"})
	must(t, err)
	secrets["made key"] = made.Key
	for _, bearer := range []string{secrets["admin key"], secrets["made key"], secrets["wrong key"], secrets["wrong bearer"], ""} {
		for _, ask := range []string{
			"GET /metrics", "GET /v1/keys", "GET /v1/tenants", "GET /v1/audit", "GET /v1/cluster", "GET /v1/cluster/gossip-keys", "GET /readyz?verbose=1",
			"GET /v1/whoami", "GET /v1/agents", "POST /v1/agents/x/consume", "POST /v1/keys/nobody/rotate", "DELETE /v1/keys/nobody", "GET /v1/nothing", "PATCH /v1/keys",
		} {
			said[fmt.Sprintf("%s as %.8s", ask, bearer)] = answerTo(t, n, ask, bearer)
		}
	}
	said["debug bundle"] = bundle(t, bin, n, dir, secrets["admin key"])
	cmdline, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", n.Process().PID()))
	if runtime.GOOS != "linux" {
		cmdline, err = exec.Command("ps", "-ww", "-o", "args=", "-p", fmt.Sprint(n.Process().PID())).Output()
	}
	must(t, err)
	said["list of processes"] = cmdline
	for _, wrong := range []string{secrets["wrong key"], secrets["wrong bearer"]} {
		cmd := exec.Command(bin, "key", "list", "--addr", baseOf(n))
		cmd.Env = append(os.Environ(), "OPENCLAW_API_KEY="+wrong)
		out, err := cmd.CombinedOutput()
		if err == nil {
			t.Error("a wrong key lists keys")
		}
		said["clawd key list as "+wrong[:8]] = out
	}
	must(t, n.Stop())
	said["log"] = []byte(n.Log())
	if !bytes.Contains(said["log"], []byte("/v1/keys")) || !bytes.Contains(said["GET /metrics as "+secrets["admin key"][:8]], []byte("clawd_")) {
		t.Error("the node said too little for this test to mean anything")
	}
	for where, text := range said {
		for what, secret := range secrets {
			if strings.Contains(string(text), secretPart(secret)) {
				t.Errorf("%s is in %s", what, where)
			}
		}
	}
	delete(secrets, "gossip key") // rotated keys are stored there, readable only by the owner
	searchDir(t, n.DataDir(), secrets)
}

// secretPart returns the secret part of a key, without its ID.
func secretPart(secret string) string {
	if parts := strings.SplitN(secret, "_", 3); parts[0] == "ock" && len(parts) == 3 {
		return parts[2]
	}
	return secret
}

func answerTo(t *testing.T, n *cluster.Node, ask, bearer string) []byte {
	t.Helper()
	method, path, _ := strings.Cut(ask, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, baseOf(n)+path, nil)
	must(t, err)
	if bearer != "" {
		req.Header.Set("Authorization", "Bearer "+bearer)
	}
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer func() { _ = resp.Body.Close() }()
	var all bytes.Buffer
	must(t, resp.Header.Write(&all))
	_, err = io.Copy(&all, io.LimitReader(resp.Body, 4<<20))
	must(t, err)
	return all.Bytes()
}

// bundle is everything that `clawd debug bundle` collects, unpacked.
func bundle(t *testing.T, bin string, n *cluster.Node, dir, key string) []byte {
	t.Helper()
	path := filepath.Join(dir, "bundle.tar.gz")
	log := filepath.Join(dir, "log-for-bundle")
	must(t, os.WriteFile(log, []byte(n.Log()), 0o600))
	cmd := exec.Command(bin, "debug", "bundle", path, "--addr", baseOf(n), "--log", log)
	cmd.Env = append(os.Environ(), "OPENCLAW_API_KEY="+key)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	packed, err := os.Open(path)
	must(t, err)
	defer func() { _ = packed.Close() }()
	plain, err := gzip.NewReader(packed)
	must(t, err)
	all := bytes.NewBuffer(out)
	files := 0
	for r := tar.NewReader(plain); ; files++ {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		must(t, err)
		all.WriteString(h.Name)
		_, err = io.Copy(all, io.LimitReader(r, 16<<20))
		must(t, err)
	}
	if files < 3 {
		t.Errorf("the bundle has %d files", files)
	}
	return all.Bytes()
}

func searchDir(t *testing.T, dir string, secrets map[string]string) {
	t.Helper()
	files := 0
	must(t, filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		files++
		text, err := os.ReadFile(path)
		for what, secret := range secrets {
			if bytes.Contains(text, []byte(secretPart(secret))) {
				t.Errorf("%s is in %s of the data directory", what, e.Name())
			}
		}
		return err
	}))
	if files == 0 {
		t.Error("the data directory is empty")
	}
}

func baseOf(n *cluster.Node) string { return "http://" + n.HTTP }
