package keyfile

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/internal/format/textfile"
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
	Console   bool
	Contact   string
}

// Key is a new key of a member.
type Key struct {
	Member, Secret string
	Lead           bool
}

// Text returns the file of a new key, without a final line break. node is the address at which the caller has reached the node.
func Text(issued Key, sidecar Sidecar, node *url.URL) string {
	key := issued.Secret
	port := strconv.Itoa(cmp.Or(sidecar.Port, usualPort))
	base := cmp.Or(strings.TrimRight(sidecar.URL, "/"), node.Scheme+"://"+net.JoinHostPort(node.Hostname(), port))
	lines := []string{
		fmt.Sprintf("# The key of %s. It is not shown again. It also signs in to the console.", textfile.Printable(issued.Member)),
	}
	address := node.String()
	if sidecar.Console {
		address = base
		lines = append(lines, "# Your spending and your budget: "+textfile.Printable(base)+"/ui/ or clawd budget list")
	}
	if sidecar.Contact != "" {
		lines = append(lines, "# Contact: "+textfile.Printable(sidecar.Contact))
	}
	export := func(name, value string) { lines = append(lines, "export "+name+"="+shell.Quote(value)) }
	if issued.Lead {
		lines = append(lines, "# This key manages the team with clawd team, and calls no model. Keep it from your agents.")
		export("CLAWD_ADDR", address)
		export("CLAWD_API_KEY", key)
		export("OPENCLAW_API_KEY", key) // This name wins, so another key that the shell has there would go to the address.
		return strings.Join(lines, "\n")
	}
	lines = append(lines, "# Load these lines into your shell with source, and start your program there.")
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

// Loaded returns the address of the gateway and the key, if the shell has loaded a member's file.
// The file sets no variable of clawd, so that an administrator can load it and stay administrator.
func Loaded(getenv func(string) string) (gateway, key string) {
	for _, client := range []string{"ANTHROPIC", "OPENAI"} {
		key := getenv(client + "_API_KEY")
		parts := baseURL.FindStringSubmatch(getenv(client + "_BASE_URL"))
		hasOnlyClawdKey := strings.HasPrefix(key, "ock_") && !strings.Contains(key, ":")
		if parts != nil && hasOnlyClawdKey {
			return parts[1], key
		}
	}
	return "", ""
}

var baseURL = regexp.MustCompile(`^(https?://[^/].*?)/(anthropic|[^/]+/v1)/?$`)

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
