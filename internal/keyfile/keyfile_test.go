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
	} {
		text := Text("ada\nsecond line", "k", c.sidecar, &url.URL{Scheme: "https", Host: "[::1]:8080"})
		if !strings.Contains(text, c.has) || strings.Contains(text, c.lacks) {
			t.Errorf("%+v:\n%s", c.sidecar, text)
		}
	}
}
