//go:build system

package console

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

func TestTheConsoleFitsACompany(t *testing.T) {
	w := newWalk(t)
	overloaded := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(529) }))
	defer overloaded.Close()
	t.Setenv("OPENAI_API_KEY", "sk-example")
	s := &Stage{cluster: cluster.New(w.Clawd, t.TempDir(), "--gateway", "--sidecar-model", "openai="+overloaded.URL, "--sidecar-contact", "it@example.com")}
	defer s.end(t)
	for i, name := range nodeNames[:2] {
		addr, err := process.FreeAddr()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.cluster.Add(name, "--sidecar-addr", addr); err != nil {
			t.Fatal(err)
		}
		w.URLs = append(w.URLs, s.URL(i))
		w.Gateways = append(w.Gateways, "http://"+addr)
	}
	if err := s.cluster.StartAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.run(t.Context(), t, "company.mjs")
}
