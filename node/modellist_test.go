package node

import (
	"compress/gzip"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/virtual"
)

func TestAListOfModelsShowsOnlyWhatItsAgentMayCall(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		lists := map[string]string{
			"/v1/models":     `{"data":[{"id":"gpt-5","object":"model"},{"id":"gpt-5-pro"},{"id":"o3"}],"object":"list"}`,
			"/v1beta/models": `{"models":[{"name":"models/gemini-2.5-pro"},{"name":"models/gemini-2.5-flash"}],"nextPageToken":"x"}`,
		}
		g := withAllListeners(t, func(w http.ResponseWriter, r *http.Request) {
			var to io.Writer = w
			if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
				w.Header().Set("Content-Encoding", "gzip")
				packed := gzip.NewWriter(w)
				defer packed.Close()
				to = packed
			}
			_, _ = io.WriteString(to, lists[r.URL.Path])
		})
		admin := edgeCaller{t: t, key: g.key("default", access.Admin)}
		admin.await(200, g.node, `PUT /v1/teams/research {"models":["gpt-5*","gemini*","!*-pro"]}`)
		admin.want(200, g.node, `PUT /v1/teams/research/members/ada {}`)
		for _, c := range [][3]string{
			{"ada", "/v1/models", `{"data":[{"id":"gpt-5","object":"model"}],"object":"list"}`},
			{"ada", "/v1beta/models", `{"models":[{"name":"models/gemini-2.5-flash"}],"nextPageToken":"x"}`},
			{"bob", "/v1/models", lists["/v1/models"]},
		} {
			status, body := edgeCaller{t: t}.send(g.node.Gateways().Sidecar.Addr, "GET /openai"+c[1], "X-Clawd-Key", admin.key, "X-Clawd-Agent", c[0])
			if status != http.StatusOK || strings.TrimSpace(body) != c[2] {
				t.Errorf("%s gets %d %s for %s", c[0], status, body, c[1])
			}
		}
	})
}
