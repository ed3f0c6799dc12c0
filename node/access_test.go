package node

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/faults"
	"github.com/openclaw/clawd/test/virtual"
)

// firstKey creates the first key of a cluster, bypassing HTTP.
func firstKey(t *testing.T, n *Node) wire.APIKey {
	t.Helper()
	by, verdict := n.guard.Identify(nil, access.Local, time.Now().UnixMilli())
	if verdict != access.Admitted {
		t.Fatal(verdict)
	}
	k, err := n.service.Admin.CreateAPIKey(t.Context(), by, wire.NewAPIKey{Role: "admin"})
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func (n *Node) admits(key string) bool {
	_, verdict := n.guard.Identify([]byte(key), access.Local, time.Now().UnixMilli())
	return verdict == access.Admitted
}

// The fast path must read Options.Now, as the general path does.
func TestAKeyExpiresByTheClockOfTheNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		o.Now = func() time.Time { return time.Now().Add(time.Hour) }
		n := open(t, o)
		waitReady(t, n)
		by, _ := n.guard.Identify([]byte(firstKey(t, n).Key), access.Local, o.Now().UnixMilli())
		key, err := n.service.Admin.CreateAPIKey(t.Context(), by, wire.NewAPIKey{Role: "consumer", ExpiresInSeconds: 5})
		if err != nil {
			t.Fatal(err)
		}
		request := []byte("POST /v1/agents/bot/consume HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer " + key.Key + "\r\nContent-Length: 0\r\n\r\n")
		for _, want := range []string{"200", "401"} {
			if status := string(dialHot(t, n.HTTPAddr()).ask(request)); status != want {
				t.Errorf("the status is %s, want %s", status, want)
			}
			<-time.After(6 * time.Second)
		}
	})
}

// A key becomes valid, and later invalid, on every node within a second. Both changes survive a restart.
func TestKeysAndRevocationsReachEveryNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		admin := firstKey(t, nodes[0])
		by, _ := nodes[0].guard.Identify([]byte(admin.Key), access.Local, time.Now().UnixMilli())
		victim, err := nodes[0].service.Admin.CreateAPIKey(t.Context(), by, wire.NewAPIKey{Role: "consumer", Tenant: "acme"})
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range nodes {
			eventually(t, "the key works", func() bool { return n.admits(victim.Key) && n.admits(admin.Key) && !n.admits("") })
		}
		if _, err := nodes[1].service.Admin.RevokeAPIKey(t.Context(), by, admin.ID); !errors.Is(err, api.ErrConflict) {
			t.Errorf("the last admin key was revoked: %v", err)
		}
		if _, err := nodes[1].service.Admin.RevokeAPIKey(t.Context(), by, victim.ID); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for _, n := range nodes {
			eventually(t, "the key is dead", func() bool { return !n.admits(victim.Key) })
		}
		t.Logf("a revocation took %v to reach three nodes", time.Since(began))

		fresh, err := nodes[2].service.Admin.RotateAPIKey(t.Context(), by, admin.ID, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range nodes {
			eventually(t, "the new key alone works", func() bool { return n.admits(fresh.Key) && !n.admits(admin.Key) })
		}
		o := nodes[0].options
		closeNode(t, nodes[0])
		o.Registry, o.Join = nil, []string{nodes[1].GossipAddr()}
		again := open(t, o)
		waitReady(t, again)
		if !again.admits(fresh.Key) || again.admits(admin.Key) || again.admits(victim.Key) || again.admits("") {
			t.Error("a restart forgot")
		}
	})
}

// With strict auth, a partitioned node rejects all keys, so it cannot accept a key or a revocation that the others do
// not know.
func TestStrictAuthRefusesWhenCutOff(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		links := faults.NewNetwork(testNetwork)
		var nodes []*Node
		for _, name := range []string{"a", "b", "c"} {
			o := peered(t, name, nodes...)
			o.StrictAuth, o.Network = true, links.Host(name)
			nodes = append(nodes, open(t, o))
		}
		waitReady(t, nodes...)
		for _, n := range nodes {
			eventually(t, "it is sure", func() bool { return n.admits("") })
		}
		admin := firstKey(t, nodes[0])
		for _, n := range nodes {
			eventually(t, "the key works", func() bool { return n.admits(admin.Key) })
		}
		links.Cut("c", "a")
		links.Cut("c", "b")
		eventually(t, "the lone node refuses", func() bool {
			_, verdict := nodes[2].guard.Identify([]byte(admin.Key), access.Local, time.Now().UnixMilli())
			return verdict == access.Unsure
		})
		eventually(t, "the majority admits", func() bool { return nodes[0].admits(admin.Key) && nodes[1].admits(admin.Key) })
		links.Heal()
		eventually(t, "all are sure again", func() bool { return nodes[2].admits(admin.Key) })
	})
}

// The request quota applies on the fast path and in the router, and the response says when to retry.
func TestRequestQuota(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		if status, text := g.call("PUT", "/v1/tenants/"+own, `{"quota":{"requests_per_second":1,"watchers":1}}`, g.key("default", access.Admin)); status != http.StatusOK && status != http.StatusCreated {
			t.Fatal(status, text)
		}
		refused, began := 0, time.Now()
		for range 50 {
			status, text := g.call("POST", "/v1/agents/a/consume", "", g.key(own, access.Consumer))
			if status == http.StatusTooManyRequests {
				refused++
				if !strings.Contains(text, "Retry-After: 1") || !strings.Contains(text, "requests_per_second") {
					t.Fatalf("%s", text)
				}
			}
		}
		// One at once, and one a second.
		if most := 2 + time.Since(began).Seconds(); refused == 0 || float64(50-refused) > most {
			t.Errorf("%d of 50 refused at 1/s, at most %.0f may pass", refused, most)
		}
		if status, text := g.call("POST", "/v1/agents/a/consume", "", g.key(foreign, access.Consumer)); status != http.StatusOK {
			t.Errorf("the neighbour: %d %s", status, text)
		}
	})
}

func TestProfilesNeedAnOperator(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		o.AdminAddr = "127.0.0.1:0"
		n := open(t, o)
		waitReady(t, n)
		get := func(path, key string) int {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.AdminAddr()+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Authorization", "Bearer "+key)
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			return resp.StatusCode
		}
		if got := get("/debug/pprof/cmdline", ""); got != http.StatusOK {
			t.Errorf("without keys, from loopback: %d", got)
		}
		admin := firstKey(t, n)
		if got := get("/debug/pprof/cmdline", ""); got != http.StatusUnauthorized {
			t.Errorf("without a key: %d", got)
		}
		if got := get("/debug/pprof/cmdline", admin.Key); got != http.StatusOK {
			t.Errorf("with a key: %d", got)
		}
	})
}

// A page of another origin in the operator's browser cannot make the first key.
func TestNoKeyForAForeignPage(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := open(t, peered(t, "a"))
		waitReady(t, n)
		for _, header := range [][2]string{{"Origin", "http://evil.example"}, {"Sec-Fetch-Site", "cross-site"}} {
			for _, path := range []string{"/v1/keys", "/v1/agents/x/consume"} {
				req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+n.HTTPAddr()+path, strings.NewReader(`{"role":"admin"}`))
				if err != nil {
					t.Fatal(err)
				}
				req.Header.Set(header[0], header[1])
				resp, err := http.DefaultClient.Do(req)
				if err != nil {
					t.Fatal(err)
				}
				_ = resp.Body.Close()
				if resp.StatusCode != http.StatusForbidden {
					t.Errorf("%s with %s: %d", path, header[0], resp.StatusCode)
				}
			}
		}
		if !n.guard.Keyless() {
			t.Error("a key was made")
		}
	})
}

// BenchmarkConsumeOverHTTP measures a consume call with and without an API key, each over one persistent connection.
// Compare the two within one run.
func BenchmarkConsumeOverHTTP(b *testing.B) {
	for _, keyed := range []bool{false, true} {
		name := map[bool]string{false: "open", true: "keyed"}[keyed]
		b.Run(name, func(b *testing.B) {
			o := Options{DataDir: b.TempDir(), HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0"}
			n, err := Open(b.Context(), o)
			if err != nil {
				b.Fatal(err)
			}
			defer func() { _ = n.Close(context.Background()) }()
			<-n.Ready()
			field := ""
			if keyed {
				by, _ := n.guard.Identify(nil, access.Local, 0)
				k, err := n.service.Admin.CreateAPIKey(b.Context(), by, wire.NewAPIKey{Role: "admin"})
				if err != nil {
					b.Fatal(err)
				}
				field = "Authorization: Bearer " + k.Key + "\r\n"
			}
			c, err := dialTCP(n.HTTPAddr())
			if err != nil {
				b.Fatal(err)
			}
			defer func() { _ = c.Close() }()
			request := []byte("POST /v1/agents/a/consume HTTP/1.1\r\nHost: x\r\n" + field + "\r\n")
			answer := make([]byte, 4096)
			for b.Loop() {
				if _, err := c.Write(request); err != nil {
					b.Fatal(err)
				}
				n, err := c.Read(answer)
				if err != nil || !strings.Contains(string(answer[:min(n, 16)]), "200") && !strings.Contains(string(answer[:min(n, 16)]), "429") {
					b.Fatalf("%v %s", err, answer[:n])
				}
			}
		})
	}
}
