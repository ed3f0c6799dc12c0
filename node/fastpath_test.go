package node

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/ratelimit"
)

// caller asks a node over one connection and allocates nothing in doing so.
type caller struct {
	tb testing.TB
	net.Conn
	answer []byte
}

// hotNode starts a node with little background work, so that the allocations of a request can be counted, and connects
// to it. The buckets named full have more tokens than a test needs; those named empty have almost none.
func hotNode(tb testing.TB) *caller { return dialHot(tb, openHot(tb).HTTPAddr()) }

func openHot(tb testing.TB) *Node {
	n, err := Open(tb.Context(), Options{
		DataDir: tb.TempDir(), HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", FlushInterval: 10 * time.Second,
		Gateways: Gateways{Check: "127.0.0.1:0"},
	})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = n.Close(context.Background()) })
	for name, capacity := range map[string]int64{"full": 1 << 32, "empty": 1} {
		_, err := n.service.Admin.PutPolicy(tb.Context(), api.DefaultTenant, ratelimit.Policy{
			Name: name, Match: name + "-*", Capacity: capacity, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(3600),
		}, api.Condition{})
		if err != nil {
			tb.Fatal(err)
		}
	}
	return n
}

func dialHot(tb testing.TB, addr string) *caller {
	c, err := dialTCP(addr)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = c.Close() })
	return &caller{tb, c, make([]byte, 1<<20)}
}

// ask sends a request, reads the answer and returns its status.
func (c *caller) ask(request []byte) []byte {
	if _, err := c.Write(request); err != nil {
		c.tb.Fatal(err)
	}
	for n, whole := 0, -1; whole < 0 || n < whole; {
		m, err := c.Read(c.answer[n:])
		if err != nil {
			c.tb.Fatal(err)
		}
		n += m
		if whole < 0 {
			whole = length(c.answer[:n])
		}
	}
	return c.answer[len("HTTP/1.1 "):][:3]
}

// length returns the length of the response that begins with b, or -1 while its head is incomplete.
func length(b []byte) int {
	const field = "Content-Length: "
	head := bytes.Index(b, []byte("\r\n\r\n"))
	if head < 0 {
		return -1
	}
	size := 0
	for _, c := range b[bytes.Index(b[:head], []byte(field))+len(field):] {
		if c == '\r' {
			break
		}
		size = size*10 + int(c-'0')
	}
	return head + 4 + size
}

func rawPost(path, body string) []byte {
	return []byte("POST " + path + " HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: " +
		strconv.Itoa(len(body)) + "\r\n\r\n" + body)
}

// hotRequests are 1,000 calls about as many buckets, and one batch about all of them.
func hotRequests(kind string) (calls [][]byte, batch []byte) {
	var checks []string
	for i := range 1000 {
		agent := fmt.Sprintf("%s-%05d", kind, i)
		calls = append(calls, rawPost("/v1/agents/"+agent+"/consume", `{"tokens":1}`))
		checks = append(checks, `{"agent":"`+agent+`","tokens":1}`)
	}
	return calls, rawPost("/v1/consume", `{"checks":[`+strings.Join(checks, ",")+`]}`)
}

// BenchmarkFastPathOverQuota measures the cost of a tenant far above its quota; compare with BenchmarkFastPath.
func BenchmarkFastPathOverQuota(b *testing.B) {
	c := hotNode(b)
	const quota = `{"quota":{"requests_per_second":1}}`
	req, err := http.NewRequestWithContext(b.Context(), http.MethodPut, "http://"+c.RemoteAddr().String()+"/v1/tenants/default", strings.NewReader(quota))
	if err != nil {
		b.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil || resp.StatusCode != http.StatusCreated {
		b.Fatal(resp, err)
	}
	_ = resp.Body.Close()
	calls, batch := hotRequests("full")
	for name, requests := range map[string][][]byte{"consume": calls, "batch": {batch}} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				c.ask(requests[i%len(requests)])
			}
		})
	}
}

func BenchmarkFastPath(b *testing.B) {
	for _, kind := range []string{"full", "empty"} {
		c := hotNode(b)
		calls, batch := hotRequests(kind)
		for _, r := range calls {
			c.ask(r)
		}
		b.Run("consume/"+kind, func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				c.ask(calls[i%len(calls)])
			}
		})
		b.Run("batch/"+kind, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				c.ask(batch)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(calls)), "ns/check")
		})
	}
}

// A call with wait_ms that has tokens left must not overtake a call of its agent that waits for more.
func TestTheFastPathLetsNoCallOvertake(t *testing.T) {
	t.Parallel()
	n := openHot(t)
	const policy = `"policy":{"capacity":10,"refill_rate":1,"interval_seconds":7}`
	consume := func(query string, tokens int) []byte {
		return rawPost("/v1/agents/x/consume"+query, fmt.Sprintf(`{"tokens":%d,%s}`, tokens, policy))
	}
	c, waits := dialHot(t, n.HTTPAddr()), dialHot(t, n.HTTPAddr())
	if got := c.ask(consume("?wait_ms=1", 8)); string(got) != "200" {
		t.Fatalf("the first call: status %s", got)
	}
	if _, err := waits.Write(consume("?wait_ms=60000", 10)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the second call waits", func() bool {
		now, _ := n.process.WaitingCalls()
		return now == 1
	})
	if got := c.ask(consume("?wait_ms=1", 1)); string(got) != "429" {
		t.Errorf("the third call: status %s", got)
	}
}
