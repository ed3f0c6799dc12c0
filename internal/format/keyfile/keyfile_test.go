package keyfile

import (
	"net/url"
	"strings"
	"testing"
)

func TestAFileHasTheBaseURLsThatWork(t *testing.T) {
	for _, c := range []struct {
		sidecar    Sidecar
		has, lacks string
	}{
		{Sidecar{}, "ANTHROPIC_BASE_URL='https://[::1]:8088/anthropic'\n", "\nsecond line"},
		{Sidecar{Port: 9, Providers: []string{"openai"}}, `base_url = "https://[::1]:9/openai/v1"`, "ANTHROPIC"},
		{Sidecar{URL: "http://a.test/", Port: 9, Providers: []string{"anthropic"}}, "=http://a.test/anthropic\n", "OPENAI"},
		{Sidecar{Console: true, Contact: "IT\nrm x"}, "https://[::1]:8088/ui/", "\nrm"},
	} {
		text := Text(Key{Member: "ada\nsecond line", Secret: "k"}, c.sidecar, &url.URL{Scheme: "https", Host: "[::1]:8080"})
		if !strings.Contains(text, c.has) || strings.Contains(text, c.lacks) {
			t.Errorf("%+v:\n%s", c.sidecar, text)
		}
	}
}

func TestOnlyAKeyOfClawdLeadsToAGateway(t *testing.T) {
	for _, c := range [][4]string{
		{"OPENAI", "https://a.test/llm/ollama/v1", "ock_1", "https://a.test/llm"},
		{"ANTHROPIC", "http://a.test:9/anthropic", "ock_1", "http://a.test:9"},
		{"OPENAI", "https://a.test/v1", "ock_1", ""},
		{"OPENAI", "https://a.test/openai/v1", "sk-1", ""},
		{"OPENAI", "https://a.test/openai/v1", "ock_1:sk-1", ""},
	} {
		env := map[string]string{c[0] + "_BASE_URL": c[1], c[0] + "_API_KEY": c[2]}
		if got, _ := Loaded(func(name string) string { return env[name] }); got != c[3] {
			t.Errorf("%q: %q", c, got)
		}
	}
}
