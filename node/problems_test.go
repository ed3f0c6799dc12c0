package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

// An error from a lower layer states the cause and its subject once, in one line.
func TestProblemsOfTheNodeAreSentences(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		waitReady(t, a)
		for _, c := range []struct {
			method, path string
			body         any
			status       int
			detail       string
		}{
			{http.MethodDelete, "/v1/kv/none", nil, http.StatusNotFound, `key "none": not found`},
			{http.MethodGet, "/v1/policies/none", nil, http.StatusNotFound, `policy "none": not found`},
			{http.MethodDelete, "/v1/tenants/none", nil, http.StatusNotFound, "not found: no such tenant"},
			{
				http.MethodPost, "/v1/cluster/join",
				wire.JoinRequest{Addresses: []string{"127.0.0.1:1"}},
				http.StatusUnprocessableEntity,
				"no node with the name and the gossip key of this cluster answered: ",
			},
		} {
			status, p := call[wire.Problem](t, c.method, a.HTTPAddr(), c.path, c.body)
			if status != c.status || !strings.HasPrefix(p.Detail, c.detail) || strings.Contains(p.Detail, "\n") {
				t.Errorf("%s %s: %d %q, want %d %q", c.method, c.path, status, p.Detail, c.status, c.detail)
			}
		}
	})
}
