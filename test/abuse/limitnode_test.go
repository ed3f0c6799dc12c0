//go:build system

package abuse

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

// smallMemory is the memory of a smallNode. GOMEMLIMIT gives it the bounds that it has in such a container.
const (
	smallMemory = 512 << 20
	smallHeap   = "GOMEMLIMIT=384MiB"
)

// smallNode has all listeners and the default limits. The tenant "large" goes to these limits.
type smallNode struct {
	proc       *process.Process
	addr       map[string]string // by listener
	admin, key string
	dir        string
	neighbour  *neighbour
	memory     *memory
	h1, h2     *http.Client
}

// reply is an answer of any listener, with the status that HTTP would have. The status is 0 if the connection failed.
type reply struct {
	status int
	text   string
}

func (r reply) String() string { return fmt.Sprintf("%d %.4000s", r.status, r.text) }

func failed(err error) reply { return reply{text: err.Error()} }

func newSmallNode(tb testing.TB) *smallNode {
	tb.Helper()
	check := func(err error) {
		tb.Helper()
		if err != nil {
			tb.Fatal(err)
		}
	}
	bin, err := cluster.Binary()
	check(err)
	dir := tb.TempDir()
	check(exec.Command(bin, "key", "new", "--out", filepath.Join(dir, "admin.key")).Run())
	check(os.WriteFile(filepath.Join(dir, "provider.key"), []byte("sk-made-up"), 0o600))
	check(os.WriteFile(filepath.Join(dir, "peer.secret"), []byte(smallPeerSecret), 0o600))
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"model":"gpt-4o-mini","usage":{"prompt_tokens":1,"completion_tokens":1}}`)
	}))
	tb.Cleanup(provider.Close)

	h2 := new(http.Protocols)
	h2.SetUnencryptedHTTP2(true)
	serve, err := cluster.OnLoopback("node")
	check(err)
	n := &smallNode{
		addr: map[string]string{"http": serve.HTTP, "peer": serve.Peer, "gossip": serve.Gossip}, admin: adminKey(tb, dir), dir: dir,
		h1: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: callers}, Timeout: 10 * time.Minute},
		h2: &http.Client{Transport: &http.Transport{Protocols: h2}},
	}
	flags := []string{
		"--admin-key-file", "admin.key", "--log-format", "text",
		"--peer-secret-file", "peer.secret",
		"--body-timeout", "1h", // A node that waits for an announced body then never answers.
		"--sidecar-model", "openai=" + provider.URL, "--sidecar-credential", "openai=file:provider.key",
	}
	for _, listener := range []string{"admin", "redis", "check", "envoy", "sidecar"} {
		n.addr[listener], err = process.FreeAddr()
		check(err)
		flags = append(flags, "--"+listener+"-addr", n.addr[listener])
	}
	n.proc = serve.StartIn(tb, process.Command{Argv: []string{"env", "-i", smallHeap, "HOME=" + dir, bin}, Dir: dir}, flags...)
	ctx, cancel := context.WithTimeout(tb.Context(), 2*time.Minute)
	defer cancel()
	check(n.proc.WaitReady(ctx, "http://"+n.addr["http"]))

	keyOf := func(tenant string) string {
		r := n.send("http", n.admin, "POST /v1/keys", `{"role":"tenant-admin","tenant":"`+tenant+`"}`)
		var created struct{ Key string }
		if json.Unmarshal([]byte(r.text), &created) != nil || created.Key == "" {
			tb.Fatalf("no key was created: %v", r)
		}
		return created.Key
	}
	n.key = keyOf("large")
	n.neighbour = newNeighbour(n.addr["http"], keyOf("neighbour"))
	n.memory = watchMemory(tb, n.proc.PID())
	if r := n.call("PUT /v1/policies/all", `{"match":"*","capacity":9000000000,"refill_rate":9000000000,"interval_seconds":1}`); r.status >= 300 {
		tb.Fatalf("no policy was created: %v", r)
	}
	return n
}

// call sends a request of the large tenant to the API.
func (n *smallNode) call(route, body string) reply {
	return n.send("http", n.key, route, body)
}

func (n *smallNode) send(listener, key, route, body string, headers ...string) reply {
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequest(method, "http://"+n.addr[listener]+path, strings.NewReader(body))
	if err != nil {
		return failed(err)
	}
	req.Header.Set("Authorization", "Bearer "+key)
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	return replyOf(n.h1.Do(req))
}

func replyOf(res *http.Response, err error) reply {
	if err != nil {
		return failed(err)
	}
	defer res.Body.Close()
	var text strings.Builder
	if _, err := io.Copy(&text, res.Body); err != nil {
		return failed(err)
	}
	return reply{res.StatusCode, text.String()}
}

// exchange writes a text on a new connection, and reads the answer.
func (n *smallNode) exchange(listener, text string, read func(*bufio.Reader) reply) reply {
	c, err := net.Dial("tcp", n.addr[listener])
	if err != nil {
		return failed(err)
	}
	written := make(chan struct{})
	go func() {
		defer close(written)
		_, _ = io.WriteString(c, text) // The node may refuse before it has read everything.
	}()
	_ = c.SetDeadline(time.Now().Add(2 * time.Minute))
	r := read(bufio.NewReader(c))
	_ = c.Close()
	<-written
	return r
}

// announce sends only the head of a request, so an answer proves that the node did not wait for the body.
func (n *smallNode) announce(listener, key, route string, length int, fields ...string) reply {
	head := fmt.Sprintf("%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n%s\r\n",
		route, key, length, strings.Join(fields, ""))
	return n.exchange(listener, head, func(r *bufio.Reader) reply { return replyOf(http.ReadResponse(r, nil)) })
}

// command encodes a command of Redis.
func command(words ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(words))
	for _, word := range words {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(word), word)
	}
	return b.String()
}

// redis sends encoded commands, and returns the first error among their replies.
func (n *smallNode) redis(commands string) reply {
	const end = "the end"
	return n.exchange("redis", command("AUTH", n.key)+commands+command("ECHO", end), func(r *bufio.Reader) reply {
		for {
			line, err := r.ReadString('\n')
			switch {
			case err != nil:
				return failed(err)
			case strings.HasPrefix(line, "-TRYAGAIN"):
				return reply{http.StatusServiceUnavailable, line}
			case line[0] == '-':
				return reply{http.StatusBadRequest, line}
			case line == end+"\r\n":
				return reply{status: http.StatusOK}
			}
		}
	})
}

// field encodes a field of a protocol buffer that has a length.
func field(number byte, value string) string {
	return string(binary.AppendUvarint([]byte{number<<3 | 2}, uint64(len(value)))) + value
}

// envoy asks the rate limit service.
func (n *smallNode) envoy(message string) reply {
	frame := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
	const path = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit"
	req, err := http.NewRequest(http.MethodPost, "http://"+n.addr["envoy"]+path, bytes.NewReader(frame))
	if err != nil {
		return failed(err)
	}
	req.Header.Set("Authorization", "Bearer "+n.key)
	req.Header.Set("Content-Type", "application/grpc")
	res, err := n.h2.Do(req)
	r := replyOf(res, err)
	if r.status != http.StatusOK {
		return r
	}
	if code, _ := strconv.Atoi(res.Header.Get("Grpc-Status") + res.Trailer.Get("Grpc-Status")); code != 0 {
		return reply{http.StatusBadRequest, res.Header.Get("Grpc-Message") + res.Trailer.Get("Grpc-Message")}
	}
	return r
}
