package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/test/virtual"
)

func TestTheConsoleIsBesideTheAPI(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		with := open(t, peered(t, "a"))
		o := peered(t, "b")
		o.NoConsole = true
		without := open(t, o)
		page := func(n *Node, path, accept string) *http.Response {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.HTTPAddr()+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Accept", accept)
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			return resp
		}
		for _, c := range []struct {
			node         *Node
			path, accept string
			status       int
			kind         string
		}{
			{with, "/ui/", "", 200, "text/html"},
			{with, "/ui", "", 200, "text/html"},
			{with, "/", "text/html,*/*", 200, "text/html"},
			{with, "/", "*/*", 200, "text/html"},
			{with, "/v1/cluster", "", 200, "application/json"},
			{without, "/ui/", "text/html", 404, "application/problem+json"},
			{without, "/", "text/html", 404, "application/problem+json"},
		} {
			if r := page(c.node, c.path, c.accept); r.StatusCode != c.status || !strings.HasPrefix(r.Header.Get("Content-Type"), c.kind) {
				t.Errorf("%s for %q: %d %s", c.path, c.accept, r.StatusCode, r.Header.Get("Content-Type"))
			}
		}
	})
}
