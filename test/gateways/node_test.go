//go:build system

package gateways

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/node"
)

// patience bounds waits that take seconds on an idle machine.
const patience = 5 * time.Minute

// adminKey is the key of the operator of all nodes.
var adminKey = func() string {
	key, err := access.NewSecret(rand.Reader)
	if err != nil {
		panic(err)
	}
	return key.Reveal()
}()

// startNode starts a node with all gateways, and returns it with the key of a service.
func startNode(t *testing.T) (n *node.Node, key string) {
	t.Helper()
	const any = "127.0.0.1:0"
	file := filepath.Join(t.TempDir(), "admin.key")
	if err := os.WriteFile(file, []byte(adminKey), 0o600); err != nil {
		t.Fatal(err)
	}
	n, err := node.Open(t.Context(), node.Options{
		Name: "a", DataDir: t.TempDir(), AdminKeyFile: file, HTTPAddr: any, PeerAddr: any, GossipAddr: any, Gateways: node.Gateways{Redis: any, Check: any, Envoy: any},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	var service wire.APIKey
	if status := callNode(t, n, adminKey, http.MethodPost, "/v1/keys", wire.NewAPIKey{Role: string(access.Consumer)}, &service); status != http.StatusCreated {
		t.Fatalf("create a key: %d", status)
	}
	return n, service.Key
}

func callNode(t *testing.T, n *node.Node, key, method, path string, body, answer any) int {
	t.Helper()
	b, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.HTTPAddr()+path, bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	if key != "" {
		req.Header.Set("Authorization", "Bearer "+key)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if answer != nil {
		if err := json.NewDecoder(resp.Body).Decode(answer); err != nil {
			t.Fatal(err)
		}
	}
	return resp.StatusCode
}

// run runs a program to its end, and returns what it wrote.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
	return strings.TrimSpace(string(out))
}
