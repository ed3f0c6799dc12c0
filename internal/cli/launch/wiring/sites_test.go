package wiring

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
)

func TestSites(t *testing.T) {
	dotenv := "OPENAI_BASE_URL=https://gw.test/openai/v1 ANTHROPIC_BASE_URL=https://gw.test/claude XAI_API_BASE=http://plain.test"
	own := environ.Variables{"OPENAI_API_BASE": "https://api.deepseek.com"}
	w, err := New(own, []environ.Variables{environ.Parse(strings.Fields(dotenv))}, []string{"vllm=https://GPU.test:8443/v1"}, true)
	if err != nil {
		t.Fatal(err)
	}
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
		if at := w.Sites.At(host, port); len(at) > 0 {
			upstream, isAPI = at.Route(tc.path)
		}
		if upstream != tc.upstream || isAPI != tc.isAPI {
			t.Errorf("%s%s: upstream %q, API %v; want %q, %v", tc.address, tc.path, upstream, isAPI, tc.upstream, tc.isAPI)
		}
		if upstream != "" && FindUpstream(w.Upstreams, upstream) == nil {
			t.Errorf("the sidecar has no upstream %s", upstream)
		}
	}
}

func TestBundlesKeepTheRootsOfTheUser(t *testing.T) {
	dir := t.TempDir()
	company := filepath.Join(dir, "company.pem")
	if err := os.WriteFile(company, []byte("COMPANY"), 0o600); err != nil {
		t.Fatal(err)
	}
	variables, err := WriteBundles(dir, environ.Variables{"SSL_CERT_FILE": company, "NODE_EXTRA_CA_CERTS": company}, nil, []byte("RUN\n"))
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

func TestStandIn(t *testing.T) {
	key := "sk-ant-api03-" + strings.Repeat("secret", 12) + "the-last-20-of-it-AA"
	text := StandIn(key)
	if !strings.HasPrefix(text, "sk-ant-api03-clawd-") || !strings.HasSuffix(text, "the-last-20-of-it-AA") || strings.Contains(text, "secret") {
		t.Errorf("a key of Anthropic becomes %s", text)
	}
	if text := StandIn("sk-ant-a-short-key-that-has-no-spare-part"); strings.Contains(text, "part") {
		t.Errorf("a short key becomes %s", text)
	}
}
