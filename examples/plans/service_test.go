package main

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/node"
)

func TestAnUpgradeLiftsTheQuotaAndKeepsTheUsage(t *testing.T) {
	clawd := startNode(t)
	applyPlans(t, clawd)
	service := newService(clawd)
	expect := func(method, path string, status int, text string) {
		t.Helper()
		response := httptest.NewRecorder()
		service.ServeHTTP(response, httptest.NewRequest(method, "/customers/"+path, nil))
		if response.Code != status || !strings.Contains(response.Body.String(), text) {
			t.Fatalf("%s: %d %s, want %d with %s", path, response.Code, response.Body, status, text)
		}
	}
	expect("POST", "42/primes?count=600", http.StatusOK, "[2,3,5,7,")
	expect("POST", "42/primes?count=600", http.StatusTooManyRequests, "free/monthly")

	_, err := clawd.Agents.Assign(t.Context(), client.Assignment{Agent: "customer:42", Policy: "pro"})
	check(t, err)
	expect("POST", "42/primes?count=600", http.StatusOK, "[2,3,5,7,")
	expect("GET", "42/usage", http.StatusOK, `"bill":"0.12","left":{"monthly":"998800"`)
	expect("GET", "43/usage", http.StatusOK, `"plan":"free"`)
}

// startNode runs a real node inside the test.
func startNode(t *testing.T) *client.Client {
	const anyPort = "127.0.0.1:0"
	n, err := node.Open(t.Context(), node.Options{DataDir: t.TempDir(), HTTPAddr: anyPort, PeerAddr: anyPort, GossipAddr: anyPort})
	check(t, err)
	t.Cleanup(func() { check(t, n.Close(context.Background())) })
	select {
	case <-n.Ready():
	case <-n.Done():
		t.Fatal("the node has stopped")
	}
	clawd, err := client.New(n.HTTPAddr(), client.Options{Timeout: time.Minute})
	check(t, err)
	return clawd
}

// applyPlans converts the file to JSON, because the client's types have the field names of JSON.
func applyPlans(t *testing.T, clawd *client.Client) {
	text, err := os.ReadFile("plans.yaml")
	check(t, err)
	var tree any
	check(t, yaml.Unmarshal(text, &tree))
	text, err = json.Marshal(tree)
	check(t, err)
	var file struct {
		Policies []client.Policy
		Prices   []client.Price
	}
	check(t, json.Unmarshal(text, &file))
	_, err = clawd.Policies.Change(t.Context(), client.Change{Put: file.Policies})
	check(t, err)
	for _, price := range file.Prices {
		_, err = clawd.Prices.Put(t.Context(), price)
		check(t, err)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
