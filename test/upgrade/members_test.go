//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/test/cluster"
)

// ask sends a request such as "GET /readyz", and returns an error unless it succeeds.
func ask(ctx context.Context, n *cluster.Node, request, body string) error {
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(ctx, method, n.Client.BaseURL()+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("%s answers %s with %d %s", n.Name, request, resp.StatusCode, text)
	}
	return err
}

func TestMembersStopAndReturnBesideTheLastRelease(t *testing.T) {
	const slots = 12
	before, now := binaries(t, lastRelease(t))
	f := cluster.New(now, t.TempDir())
	t.Cleanup(func() { end(t, f) })
	for _, name := range []string{"old", "b", "c", "d"} {
		_, err := f.Add(name)
		must(t, err)
	}
	nodes := f.Nodes()
	old, b, c, d := nodes[0], nodes[1], nodes[2], nodes[3]
	old.SetBinary(before)
	must(t, f.StartAll(within(t)))
	await := func(n *cluster.Node, request, body string) {
		t.Helper()
		must(t, cluster.Until(within(t), func(ctx context.Context) error { return ask(ctx, n, request, body) }))
	}
	writes := 0
	serve := func(running ...*cluster.Node) {
		t.Helper()
		for _, n := range running {
			await(n, fmt.Sprintf("GET /v1/kv/%d?replicas=majority", writes), "")
			writes++
			await(n, fmt.Sprintf("PUT /v1/kv/%d?replicas=majority", writes), "1")
		}
	}
	limit := fmt.Sprintf(`{"name":"slots","unit":"concurrency","capacity":%d,"mode":"strict"}`, slots)
	await(b, "PUT /v1/policies/bots", `{"match":"bot","limits":[`+limit+`]}`)
	await(b, "PUT /v1/kv/0?replicas=all", "1")

	must(t, d.Stop())
	must(t, c.Stop())
	serve(old, b)
	must(t, c.Start(within(t)))
	serve(c, old, b)

	// d returns while b is down, and borrows its slots from both releases.
	must(t, b.Kill())
	must(t, d.Start(within(t)))
	serve(d, old, c)
	const reserve, reservation = "POST /v1/agents/bot/reservations", `{"tokens":1,"ttl_seconds":3600}`
	for range slots / 2 {
		await(d, reserve, reservation)
	}
	must(t, b.Start(within(t)))
	serve(nodes...)
	await(b, reserve, reservation)
	open := slots/2 + 1
	for i := range 4 * slots {
		if ask(t.Context(), nodes[i%len(nodes)], reserve, reservation) == nil {
			open++
		}
	}
	if open > slots {
		t.Errorf("%d holds are open under a strict limit of %d", open, slots)
	}

	must(t, c.Stop())
	c.SetBinary(before)
	must(t, c.Start(within(t)))
	serve(nodes...)
}
