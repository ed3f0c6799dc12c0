package keyfile

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/internal/textfile"
)

// usualPort is assumed if the node that issues a key has no sidecar itself.
const usualPort = 8088

const codexNote = `# Codex ignores OPENAI_BASE_URL. It also needs these lines, without the #, at the top of ~/.codex/config.toml:
#   model_provider = "clawd"
#   model_providers.clawd = { name = "clawd", base_url = %q, env_key = "OPENAI_API_KEY" }`

// Sidecar says where a key works. A wire.Sidecar converts to it.
type Sidecar struct {
	URL       string
	Port      int
	Providers []string
}

// Text returns the file of a new key, without a final line break. node is the address at which the caller has reached the node.
func Text(member, key string, sidecar Sidecar, node *url.URL) string {
	port := strconv.Itoa(cmp.Or(sidecar.Port, usualPort))
	base := cmp.Or(strings.TrimRight(sidecar.URL, "/"), node.Scheme+"://"+net.JoinHostPort(node.Hostname(), port))
	lines := []string{
		fmt.Sprintf("# The key of %s. It is not shown again. It also signs in to the console.", textfile.Printable(member)),
		"# Load these lines into your shell with source, and start your program there.",
	}
	export := func(name, value string) { lines = append(lines, "export "+name+"="+textfile.ShellQuote(value)) }
	openAI := upstreamForOpenAI(sidecar.Providers)
	if openAI != "" {
		export("OPENAI_BASE_URL", base+"/"+openAI+"/v1")
		export("OPENAI_API_KEY", key)
	}
	if len(sidecar.Providers) == 0 || slices.Contains(sidecar.Providers, "anthropic") {
		export("ANTHROPIC_BASE_URL", base+"/anthropic")
		export("ANTHROPIC_API_KEY", key)
	}
	if openAI != "" {
		lines = append(lines, fmt.Sprintf(codexNote, base+"/"+openAI+"/v1"))
	}
	return strings.Join(lines, "\n")
}

// upstreamForOpenAI returns the upstream for OpenAI's clients, or "". Nearly all servers have that interface.
func upstreamForOpenAI(providers []string) string {
	switch {
	case len(providers) == 0 || slices.Contains(providers, "openai"):
		return "openai"
	case slices.Contains(providers, "anthropic"):
		return ""
	}
	return providers[0]
}
