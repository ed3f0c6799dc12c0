package sidecar_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/standalone"
	"github.com/openclaw/clawd/sidecar"
)

func TestAStandaloneSidecarListsOnlyPermittedModels(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{standalone: func(_ *world, o *standalone.Options) {
		o.Wrap = func(l sidecar.Limiter) sidecar.Limiter { return struct{ sidecar.Limiter }{l} }
	}})
	must(w.cl.Policies.Put(t.Context(), client.Policy{Name: "team", Team: true, AllowedModels: []string{"gpt-*"}}))
	must(w.cl.Policies.Put(t.Context(), client.Policy{Name: "a", Parent: "team", AllowedModels: []string{"!*-pro"}}))
	const all = `{"data":[{"id":"gpt-5"},{"id":"gpt-5-pro"},{"id":"o3"}]}`
	w.answerWith(func(out http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(out, all) })
	for agent, want := range map[string]string{"a": `{"data":[{"id":"gpt-5"}]}`, "other": all} {
		if _, got := w.do(http.MethodGet, "/openai/v1/models", agent, ""); got != want {
			t.Errorf("%s gets %s", agent, got)
		}
	}
}
