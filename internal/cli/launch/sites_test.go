package launch

import (
	"crypto/x509"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestSites(t *testing.T) {
	dotenv := "OPENAI_BASE_URL=https://gw.test/openai/v1 ANTHROPIC_BASE_URL=https://gw.test/claude XAI_API_BASE=http://plain.test"
	w := testWiring(t, "OPENAI_API_BASE=https://api.deepseek.com", dotenv, "vllm=https://GPU.test:8443/v1", true)
	for _, tc := range []struct {
		address, path string
		upstream      string // "" = the connection is tunnelled
		isAPI         bool
	}{
		{"api.anthropic.com:443", "/v1/messages", "anthropic", true},
		{"api.anthropic.com:443", "/api/event_logging/v2/batch", "anthropic", false},
		{"api.deepseek.com:443", "/chat/completions", "deepseek", true},
		{"eu.api.openai.com:443", "/v1/responses", "openai", true},
		{"acme.openai.azure.com:443", "/openai/v1/responses", "azure", true},
		{"acme.cognitiveservices.azure.com:443", "/translator/text", "azure", false},
		{"us-east5-aiplatform.googleapis.com:443", "/v1/projects/p/locations/l/publishers/google/models/m:predict", "vertex_ai", true},
		{"bedrock-runtime.eu-west-1.amazonaws.com:443", "/model/m/converse", "bedrock", true},
		{"api-inference.together.ai:443", "/v1/new", "together", true},
		{"api.eu.mistral.ai:443", "/v1/new", "mistral", true},
		{"mcp-proxy.anthropic.com:443", "/v1/mcp/1", "anthropic", false},
		{"aws-external-anthropic.us-east-1.api.aws:443", "/v1/messages", "anthropic", true},
		{"team.ap-southeast-1.maas.aliyuncs.com:443", "/api/v1/new", "dashscope", true},
		{"aiplatform.eu.rep.googleapis.com:443", "/v1/projects/p/locations/l/reasoningEngines", "vertex_ai", true},
		{address: "docs.anthropic.com:443"},
		{address: "api-docs.deepseek.com:443"},
		{address: "box.ai:443"},
		{"gpu.test:8443", "/v1/completions", "vllm", true},
		{"gw.test:443", "/claude/v1/messages", "anthropic", true},
		{"gw.test:443", "/wiki", "openai", false},
		{address: "gpu.test:443"},
		{address: "plain.test:443"},
		{address: "storage.googleapis.com:443"},
		{address: "s3.eu-west-1.amazonaws.com:443"},
		{address: "api.anthropic.com.example:443"},
	} {
		host, port, _ := net.SplitHostPort(tc.address)
		var upstream string
		var isAPI bool
		if at := w.sites.at(host, port); len(at) > 0 {
			upstream, isAPI = at.route(tc.path)
		}
		if upstream != tc.upstream || isAPI != tc.isAPI {
			t.Errorf("%s%s: upstream %q, API %v; want %q, %v", tc.address, tc.path, upstream, isAPI, tc.upstream, tc.isAPI)
		}
		if upstream != "" && findUpstream(w.upstreams, upstream) == nil {
			t.Errorf("the sidecar has no upstream %s", upstream)
		}
	}
}

func TestAuthorityVouchesOnlyForProviders(t *testing.T) {
	for models, valid := range map[string]map[string]bool{
		"":                      {"api.openai.com": true, "acme.openai.azure.com": true, "github.com": false, "openai.org": false, "10.1.2.3": false},
		"gpu=https://10.1.2.3/": {"10.1.2.3": true, "10.1.2.4": false},
	} {
		a, err := newAuthority("session", testWiring(t, "", "", models, true).sites, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(a.pem())
		for host, want := range valid {
			issued, err := a.issue(host)
			if err != nil {
				t.Fatal(err)
			}
			leaf, err := x509.ParseCertificate(issued.Certificate[0])
			if err != nil {
				t.Fatal(err)
			}
			if _, err := leaf.Verify(x509.VerifyOptions{DNSName: host, Roots: roots}); (err == nil) != want {
				t.Errorf("%s: %v, want validity %v", host, err, want)
			}
		}
	}
}

func TestBundlesKeepTheRootsOfTheUser(t *testing.T) {
	dir := t.TempDir()
	company := filepath.Join(dir, "company.pem")
	if err := os.WriteFile(company, []byte("COMPANY"), 0o600); err != nil {
		t.Fatal(err)
	}
	variables, err := writeBundles(dir, environment{"SSL_CERT_FILE": company, "NODE_EXTRA_CA_CERTS": company}, []byte("RUN\n"))
	if err != nil {
		t.Fatal(err)
	}
	const own = "COMPANY\nRUN\n"
	for name, want := range map[string]string{"SSL_CERT_FILE": own, "NODE_EXTRA_CA_CERTS": own, "CURL_CA_BUNDLE": string(systemRoots()) + own} {
		if text, err := os.ReadFile(variables[name]); err != nil || string(text) != want {
			t.Errorf("%s has %d bytes, want %d: %v", name, len(text), len(want), err)
		}
	}
}

func TestParseDotenv(t *testing.T) {
	got := parseDotenv("\ufeffA=1\r\n  export B = \"https://b.test/?x=1\" # comment\n# C=3\nD=\nE='5'")
	if want := (environment{"A": "1", "B": "https://b.test/?x=1", "E": "5"}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// FuzzDotenv checks that no .env file keeps a run from starting.
func FuzzDotenv(f *testing.F) {
	for _, url := range []string{"https://gw.test/v1", "https://${HOST}/v1", "https://[fd00::1]:8443", "https://a..b", "https://-_.x.", "https://bücher.test"} {
		f.Add("OPENAI_BASE_URL=" + url)
	}
	f.Fuzz(func(t *testing.T, text string) {
		w, err := newWiring(environment{}, []environment{parseDotenv(text)}, nil, true)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := newAuthority("session", w.sites, time.Now()); err != nil {
			t.Errorf("%s: %v", strings.TrimSpace(text), err)
		}
	})
}
