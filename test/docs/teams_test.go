//go:build system

package docs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

const (
	teamsGuide     = "docs/guide/teams.md"
	teamsReference = "docs/reference/teams.md"
	agentsGuide    = "docs/guide/agents.md"
)

// answerCall answers a model call that has the company's key with 999 tokens, unless the call permits fewer.
func answerCall(w http.ResponseWriter, r *http.Request) {
	const whole = 999
	call := struct {
		Most int `json:"max_completion_tokens"`
	}{whole}
	_ = json.NewDecoder(r.Body).Decode(&call)
	reason := "stop"
	if call.Most < whole {
		reason = "length"
	}
	w.Header().Set("Content-Type", "application/json")
	switch {
	case r.URL.Path == "/v1/chat/completions" && r.Header.Get("Authorization") == "Bearer sk-example":
		fmt.Fprintf(w, `{"model":"gpt-5","choices":[{"message":{"role":"assistant","content":"Hello!"},"finish_reason":%q}],`+
			`"usage":{"prompt_tokens":8,"completion_tokens":%d}}`+"\n", reason, min(call.Most, whole))
	case r.URL.Path == "/v1/messages" && r.Header.Get("X-Api-Key") == "sk-ant-example":
		fmt.Fprintf(w, `{"type":"message","model":"claude-sonnet-4-5","content":[{"type":"text","text":"Hello!"}],"stop_reason":"end_turn",`+
			`"usage":{"input_tokens":5,"output_tokens":%d}}`+"\n", whole)
	default:
		http.Error(w, "the call lacks the company's key", http.StatusBadRequest)
	}
}

// serveProvider gives the gateway of a page a free port, and puts a mock in the place of both providers.
func serveProvider(t *testing.T, s *session) {
	provider := httptest.NewServer(http.HandlerFunc(answerCall))
	t.Cleanup(provider.Close)
	gateway, err := s.ports.addr("8088")
	if err != nil {
		t.Fatal(err)
	}
	s.settings = []string{"CLAWD_SIDECAR_ADDR=" + gateway, "CLAWD_SIDECAR_MODEL=openai=" + provider.URL + ",anthropic=" + provider.URL}
}

func TestACompanyNeedsFewCommands(t *testing.T) {
	all, err := steps(read(t, teamsGuide))
	if err != nil {
		t.Fatal(err)
	}
	all = slices.DeleteFunc(all, func(s step) bool { return strings.HasSuffix(s.command, "> people.csv") }) // the company has that file
	number := func(prefix string) int {
		return 1 + slices.IndexFunc(all, func(s step) bool { return strings.HasPrefix(s.command, prefix) })
	}
	if keys := number("clawd team import "); keys == 0 || keys > 3 {
		t.Errorf("command %d after the installation writes the key files", keys)
	}
	if call, statement := number("curl "), number("clawd usage "); call == 0 || statement < call || statement > 8 {
		t.Errorf("the model call is command %d, and the statement is command %d", call, statement)
	}
}
