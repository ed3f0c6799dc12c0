//go:build system

package observability

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

// Each call of the known traffic uses 100 tokens. A billed one costs $1.
const (
	knownUsage  = `"model":"m","input_tokens":60,"output_tokens":40`
	knownAnswer = `{"model":"m","choices":[],"usage":{"prompt_tokens":60,"completion_tokens":40}}`
	knownPlan   = `{"limits":[{"name":"tokens","capacity":100000,"prepaid":true},
		{"name":"trial","unit":"requests","capacity":1,"refill_rate":1,"interval_seconds":86400,"shadow":true}]}`
)

func TestFiguresAgreeWhicheverWayACallTakes(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	f, sidecar := startWithSidecar(t, ctx)
	n := f.Nodes()[0]
	api := n.Client.BaseURL() + "/v1/"
	send(t, "PUT", api+"prices/m", `{"currency":"USD","input_per_million":"10000","output_per_million":"10000"}`)
	send(t, "PUT", api+"policies/pro", knownPlan)
	send(t, "PUT", api+"agents/c/policy", `{"policy":"pro"}`)
	p := startPrometheus(t, ctx, f)
	p.reaches(t, ctx, panelTotal(t, "Charge in the selected time range"), 0) // else increase() would miss the first charges

	held := send(t, "POST", api+"agents/c/reservations", `{"tokens":300}`)
	send(t, "PUT", api+"kv/flush", "1") // waits for a flush, which sees more than the call will use
	id := regexp.MustCompile(`"id":"(\w+)"`).FindStringSubmatch(held)[1]
	for range 2 { // a repetition counts nowhere
		send(t, "POST", api+"reservations/"+id+"/settle", `{"usage":{`+knownUsage+`}}`)
		send(t, "POST", api+"usage", `{"event_id":"e","agent":"c","consume":true,`+knownUsage+`}`)
	}
	send(t, "POST", sidecar+"/mock/v1/chat/completions", `{"model":"m","max_tokens":50,"messages":[{"role":"user","content":"Hi"}]}`)
	send(t, "POST", api+"agents/c/consume", `{"tokens":100}`)
	send(t, "POST", api+"consume", `{"checks":[{"agent":"c","tokens":100},{"agent":"c","tokens":100}]}`)

	for title, want := range map[string]float64{
		"Charge in the selected time range": 3, "Charge per hour": 3 * 3600, "Projected monthly charge": 3 * 30 * 86400, "Usage events": 3,
		"Tokens by tenant": 600, "Busiest agents": 600, "Decisions": 5, "Would be denied, by limit": 4, "Would be denied, by agent": 4,
	} {
		p.reaches(t, ctx, panelTotal(t, title), want)
	}
	latency := regexp.MustCompile(`clawd_\w+\{[^}]*`).FindString(panelTotal(t, "Latency p99"))
	p.reaches(t, ctx, latency+`,le="+Inf"}`, 3) // the node's own sidecar makes no request

	statement, err := n.Client.Usage.OfTenant(ctx, client.StatementOptions{From: time.Now().AddDate(0, 0, -1)})
	must(t, err)
	consumed, err := n.Consumed(ctx, "c")
	must(t, err)
	if statement.Total != 3*rating.Unit || consumed != 600 {
		t.Errorf("the statement has $%v, and the agent has used %d tokens", statement.Total, consumed)
	}
}

func startWithSidecar(t *testing.T, ctx context.Context) (_ *cluster.Cluster, sidecarURL string) {
	t.Helper()
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, knownAnswer)
	}))
	t.Cleanup(provider.Close)
	bin, err := cluster.Binary()
	must(t, err)
	addr, err := process.FreeAddr()
	must(t, err)
	f := cluster.New(bin, t.TempDir(), "--sidecar-addr", addr, "--sidecar-agent", "c", "--sidecar-model", "mock="+provider.URL)
	t.Cleanup(func() { must(t, f.Close()) })
	_, err = f.Add("a")
	must(t, err)
	must(t, f.StartAll(ctx))
	return f, "http://" + addr
}

func send(t *testing.T, method, url, body string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	must(t, err)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode/100 != 2 {
		t.Fatalf("%s %s: %s %s %v", method, url, response.Status, answer, err)
	}
	return string(answer)
}

// panelTotal returns the first query of a panel, with the last value of each counter in place of its
// rate or increase, which Prometheus extrapolates.
func panelTotal(t *testing.T, title string) string {
	t.Helper()
	for _, q := range panelQuestions(t) {
		if strings.Contains(q.where, " · "+title+" · ") {
			return strings.NewReplacer("rate(", "last_over_time(", "increase(", "last_over_time(").Replace(chosen(q.expr))
		}
	}
	t.Fatalf("no panel has the title %q", title)
	return ""
}

// reaches waits until the series of an expression have a sum.
func (p *prometheus) reaches(t *testing.T, ctx context.Context, expr string, want float64) {
	t.Helper()
	must(t, cluster.Until(ctx, func(ctx context.Context) error {
		list, err := p.query(ctx, "sum("+expr+")")
		if err != nil || len(list) != 1 {
			return fmt.Errorf("%s has no result (%w)", expr, err)
		}
		if got, err := strconv.ParseFloat(fmt.Sprint(list[0].Value[1]), 64); err != nil || math.Abs(got-want) > 1e-6 {
			return fmt.Errorf("%s is %v, want %v", expr, list[0].Value[1], want)
		}
		return nil
	}))
}
