package sidecar

import (
	"cmp"
	"net/url"
	"strings"

	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/modelname"
	"github.com/openclaw/clawd/internal/textfile"
)

// Provider is a provider of models whose address the sidecar knows.
type Provider struct {
	// Name is the name of its upstream. URL may contain {region}, which stands for the AWS region of the environment.
	Name, URL string
	// KeyVariables are the environment variables in which its clients look for their key, in the order of precedence.
	KeyVariables []string
	// BaseURLs are the variables that set the base URL of its clients, each with the path that follows http://SIDECAR/NAME.
	BaseURLs map[string]string
	// Local reports that it runs on the user's machine, so that its models cost no money.
	Local bool
}

// Providers returns the providers that Settings.Models can name without a URL.
func Providers() []Provider {
	type urls = map[string]string
	hosted := func(name, address string, baseURLs urls, keys ...string) Provider {
		return Provider{Name: name, URL: address, BaseURLs: baseURLs, KeyVariables: keys}
	}
	return []Provider{
		hosted("openai", "https://api.openai.com", urls{"OPENAI_BASE_URL": "/v1", "OPENAI_API_BASE": "/v1"}, "OPENAI_API_KEY"),
		hosted("anthropic", "https://api.anthropic.com", urls{"ANTHROPIC_BASE_URL": ""}, "ANTHROPIC_API_KEY"),
		hosted("gemini", "https://generativelanguage.googleapis.com", urls{"GOOGLE_GEMINI_BASE_URL": ""},
			"GOOGLE_API_KEY", "GEMINI_API_KEY", "GOOGLE_GENERATIVE_AI_API_KEY"),
		hosted("bedrock", "https://bedrock-runtime.{region}.amazonaws.com",
			urls{"AWS_ENDPOINT_URL_BEDROCK_RUNTIME": "", "ANTHROPIC_BEDROCK_BASE_URL": ""}, "AWS_BEARER_TOKEN_BEDROCK"),
		{Name: "ollama", URL: "http://127.0.0.1:11434", BaseURLs: urls{"OLLAMA_HOST": ""}, Local: true},
		hosted("openrouter", "https://openrouter.ai/api", urls{"OPENROUTER_API_BASE": "/v1"}, "OPENROUTER_API_KEY"),
		hosted("xai", "https://api.x.ai", urls{"XAI_API_BASE": "/v1"}, "XAI_API_KEY"),
		hosted("mistral", "https://api.mistral.ai", urls{"MISTRAL_API_BASE": "/v1", "MISTRAL_BASE_URL": "/v1"}, "MISTRAL_API_KEY"),
		hosted("groq", "https://api.groq.com", urls{"GROQ_BASE_URL": ""}, "GROQ_API_KEY"),
		hosted("deepseek", "https://api.deepseek.com", urls{"DEEPSEEK_API_BASE": "/v1"}, "DEEPSEEK_API_KEY"),
		hosted("together", "https://api.together.xyz", urls{"TOGETHER_BASE_URL": "/v1"}, "TOGETHER_API_KEY"),
	}
}

// withKnownURL completes the name of one of Providers to NAME=URL. It returns any other text unchanged.
func withKnownURL(text string) string {
	for _, p := range Providers() {
		if p.Name == text {
			return p.Name + "=" + strings.Replace(p.URL, "{region}", regionOfEnvironment(), 1)
		}
	}
	return text
}

func regionOfEnvironment() string {
	return cmp.Or(textfile.Getenv("AWS_REGION"), textfile.Getenv("AWS_DEFAULT_REGION"), "us-east-1")
}

// dialect lists how a provider differs from others with the same interface.
type dialect struct {
	keyHeader       string // where it expects a key on the routes that several interfaces have; "" = Authorization
	anthropic       bool   // all its paths start with /v1
	openAI          bool   // its newer models reject max_tokens
	onlyMaxTokens   bool   // it may ignore max_completion_tokens
	noStreamOptions bool   // it may reject stream_options, and reports the usage of a stream without being asked
	azure           bool
	together        bool // only its newer clients add the version to their base URL
	// host is that of the upstream if it belongs to a known provider whose name the upstream does not have, or whose prices
	// depend on the host, and otherwise "".
	host string
}

// dialectOf recognises a provider by the name of its upstream or by its host.
func dialectOf(name string, address *url.URL) dialect {
	var host string
	owner := modelname.ProviderOfHost(strings.ToLower(address.Hostname()))
	if owner != "" && owner != modelname.Provider(name) {
		host = address.Hostname() // as for Groq behind OPENAI_BASE_URL
	}
	renamed := host != ""
	if catalog.IncludedFacts.HasFactorFor(address.Hostname()) {
		host = address.Hostname() // its prices depend on the region
	}
	is := func(provider, domain string) bool {
		return name == provider && !renamed || strings.HasSuffix("."+address.Hostname(), "."+domain)
	}
	var keyHeader string
	switch {
	case is("anthropic", "anthropic.com"):
		keyHeader = anthropicKey
	case is("gemini", "generativelanguage.googleapis.com"):
		keyHeader = geminiKey
	}
	return dialect{
		keyHeader:       keyHeader,
		anthropic:       is("anthropic", "anthropic.com") && strings.Trim(address.Path, "/") == "",
		openAI:          is("openai", "openai.com") || is("azure", "openai.azure.com"),
		onlyMaxTokens:   catalog.IncludedFacts.Of(cmp.Or(host, name), "").OnlyMaxTokens,
		noStreamOptions: is("mistral", "mistral.ai"),
		azure:           name == "azure" || strings.HasSuffix(address.Hostname(), ".azure.com"),
		together:        is("together", "together.ai"),
		host:            host,
	}
}
