package node

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/ratelimit"
)

// BenchmarkHoldByRouter compares the CPU time of a hold and its settlement with that of a consume call, all through the
// router, including flushes and compactions. They take turns in one run. It does not measure the fast path.
func BenchmarkHoldByRouter(b *testing.B) {
	o := Options{
		Name: "a", DataDir: b.TempDir(), HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0",
		DefaultPolicy: ratelimit.Policy{Capacity: 1_000_000_000, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1)},
	}
	n, err := Open(b.Context(), o)
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = n.Close(b.Context()) }()
	<-n.Ready()
	h, err := api.NewPublic(api.Options{Public: n.public()})
	if err != nil {
		b.Fatal(err)
	}
	const agents = 2000
	ids := make([]string, agents)
	ask := func(path, body string, want int) []byte {
		r := httptest.NewRequestWithContext(b.Context(), http.MethodPost, path, bytes.NewReader([]byte(body)))
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if w.Code != want {
			b.Fatalf("%s: %d %s", path, w.Code, w.Body)
		}
		return w.Body.Bytes()
	}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	var spent [3]time.Duration
	rounds := 0
	for b.Loop() {
		for i, part := range []func(i int){
			func(i int) { ask(fmt.Sprintf("/v1/agents/agent-%d/consume", i), `{"tokens":100}`, http.StatusOK) },
			func(i int) {
				got := ask(fmt.Sprintf("/v1/agents/agent-%d/reservations", i), `{"tokens":100}`, http.StatusCreated)
				ids[i] = string(got[len(`{"id":"`) : len(`{"id":"`)+29])
			},
			func(i int) { ask("/v1/reservations/"+ids[i]+"/settle", `{"tokens":60}`, http.StatusOK) },
		} {
			began := processTime(b)
			for i := range agents {
				part(i)
			}
			durable := n.replica.Node.Durable() // what was asked is flushed as a part of its cost
			for n.replica.Node.Durable() < durable+2 {
				<-tick.C
			}
			spent[i] += processTime(b) - began
		}
		rounds += agents
	}
	each := func(d time.Duration) float64 { return float64(d) / float64(rounds) }
	b.ReportMetric(each(spent[0]), "cpu-ns/consume")
	b.ReportMetric(each(spent[1]), "cpu-ns/hold")
	b.ReportMetric(each(spent[2]), "cpu-ns/settle")
	b.ReportMetric(float64(spent[1]+spent[2])/float64(spent[0]), "pair/consume")
}

func processTime(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
