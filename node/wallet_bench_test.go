package node

import (
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
)

// planSeller is a node whose customers have a monthly limit and credit.
type planSeller struct {
	b      *testing.B
	router http.Handler
}

// newPlanSeller returns a node on which each customer has made a call in each of 36 past months.
func newPlanSeller(b *testing.B, isAllowance bool) *planSeller {
	var ahead atomic.Int64
	n, err := Open(b.Context(), Options{
		Name: "a", DataDir: b.TempDir(), HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0",
		Now: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) },
	})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = n.Close(b.Context()) })
	<-n.Ready()
	s := &planSeller{b: b}
	if s.router, err = api.NewPublic(api.Options{Public: n.public()}); err != nil {
		b.Fatal(err)
	}
	s.ask(http.MethodPut, "/v1/prices/m", `{"currency":"USD","input_per_million":"3","output_per_million":"15"}`)
	s.ask(http.MethodPut, "/v1/policies/plan", fmt.Sprintf(`{"match":"customer:*","limits":[`+
		`{"name":"month","unit":"money","capacity":1000,"window":{"unit":"month"},"allowance":%t},`+
		`{"name":"credit","unit":"money","capacity":1000,"prepaid":true}]}`, isAllowance))
	for range 36 {
		s.callEach()
		ahead.Add(int64(31 * 24 * time.Hour))
		if _, err := n.replica.Collect(n.now(), math.MaxInt); err != nil {
			b.Fatal(err)
		}
	}
	s.callEach()
	return s
}

func (s *planSeller) ask(method, path, body string) string {
	r := httptest.NewRequestWithContext(s.b.Context(), method, path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	s.router.ServeHTTP(w, r)
	if w.Code/100 != 2 {
		s.b.Errorf("%s: %d %s", path, w.Code, w.Body)
	}
	return w.Body.String()
}

// callEach has 64 callers reserve, settle and bill one call of each customer, and returns the CPU time.
func (s *planSeller) callEach() time.Duration {
	const callers, customers = 64, 1024
	const reservation = `{"estimate":"auto","model":"m","input_tokens":60,"max_tokens":40}`
	began := processTime(s.b)
	var calls sync.WaitGroup
	for first := range callers {
		calls.Go(func() {
			for i := first; i < customers && !s.b.Failed(); i += callers {
				answer := s.ask(http.MethodPost, fmt.Sprintf("/v1/agents/customer:%d/reservations", i), reservation)
				id, _, _ := strings.Cut(strings.TrimPrefix(answer, `{"id":"`), `"`)
				s.ask(http.MethodPost, "/v1/reservations/"+id+"/settle", `{"usage":{"model":"m","input_tokens":60}}`)
			}
		})
	}
	calls.Wait()
	return processTime(s.b) - began
}

// BenchmarkWallet compares a metered call under an allowance and credit with one under a monthly budget and credit. The
// calls pass the router and wait for the disk, but need no sockets.
func BenchmarkWallet(b *testing.B) {
	budget, wallet := newPlanSeller(b, false), newPlanSeller(b, true)
	var ratios []float64
	for b.Loop() {
		first, second := budget.callEach(), wallet.callEach()+wallet.callEach()
		ratios = append(ratios, float64(second)/float64(first+budget.callEach()))
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[len(ratios)/2], "wallet/budget")
}
