package modelname

import (
	"cmp"
	"strings"
)

// aliases are other usual names of providers. The price list uses the names of LiteLLM.
var aliases = map[string]string{
	"google": "gemini", "claude": "anthropic", "grok": "xai", "x-ai": "xai", "mistralai": "mistral", "moonshotai": "moonshot",
	"kimi": "moonshot", "z-ai": "zai", "together": "together_ai", "fireworks": "fireworks_ai", "vertex": "vertex_ai", "aws": "bedrock",
	"azure-openai": "azure", "azure-ai": "azure_ai", "qwen": "dashscope", "vercel": "vercel_ai_gateway",
}

// domains are the providers of hosts, by the end of the host's name. The first match wins.
var domains = [][2]string{
	{"openai.azure.com", "azure"},
	{"cognitiveservices.azure.com", "azure"},
	{"ai.azure.com", "azure_ai"},
	{"openai.com", "openai"},
	{"anthropic.com", "anthropic"},
	{"claude.googleapis.com", "anthropic"},
	{"generativelanguage.googleapis.com", "gemini"},
	{"googleapis.com", "vertex_ai"},
	{"amazonaws.com", "bedrock"},
	{"x.ai", "xai"},
	{"z.ai", "zai"},
	{"mistral.ai", "mistral"},
	{"deepseek.com", "deepseek"},
	{"moonshot.ai", "moonshot"},
	{"cohere.com", "cohere"},
	{"cohere.ai", "cohere"},
	{"groq.com", "groq"},
	{"cerebras.ai", "cerebras"},
	{"together.xyz", "together_ai"},
	{"together.ai", "together_ai"},
	{"fireworks.ai", "fireworks_ai"},
	{"deepinfra.com", "deepinfra"},
	{"openrouter.ai", "openrouter"},
	{"perplexity.ai", "perplexity"},
}

// Provider returns the usual name of the provider that has a name or a host. An unknown one keeps its name, in lower case.
func Provider(nameOrHost string) string {
	name := strings.ToLower(nameOrHost)
	return cmp.Or(aliases[name], ProviderOfHost(name), name)
}

// ProviderOfHost returns the provider that has a host, or "".
func ProviderOfHost(host string) string {
	for _, d := range domains {
		rest, found := strings.CutSuffix(host, d[0])
		otherService := d[1] == "bedrock" && !strings.Contains(rest, "bedrock") // such as a company's own gateway
		if found && (rest == "" || strings.HasSuffix(rest, ".")) && !otherService {
			return d[1]
		}
	}
	return ""
}

// makers are the beginnings of the model names that a provider has under its own interface. The first match wins.
var makers = []struct {
	provider string
	prefixes []string
}{
	{"gemini", []string{"gemini", "gemma", "imagen", "veo", "lyria", "learnlm", "deep-research", "nano-banana", "models/", "text-embedding-00"}},
	{"openai", []string{
		"gpt", "chatgpt", "chat-latest", "o1", "o3", "o4", "o5", "codex", "computer-use", "text-", "whisper", "tts", "dall-e", "sora", "omni-",
		"davinci", "babbage", "ft:",
	}},
	{"anthropic", []string{"claude"}},
	{"xai", []string{"grok"}},
	{"bedrock", []string{"arn:aws", "us.", "eu.", "apac.", "au.", "jp.", "global.", "anthropic.", "amazon.", "meta.", "mistral.", "cohere.", "deepseek."}},
	{"mistral", []string{"mistral", "ministral", "magistral", "codestral", "devstral", "pixtral", "voxtral", "open-mi", "open-codestral"}},
	{"deepseek", []string{"deepseek"}},
	{"moonshot", []string{"kimi", "moonshot"}},
	{"cohere", []string{"command", "embed-", "rerank-v"}},
	{"zai", []string{"glm"}},
	{"minimax", []string{"minimax"}},
	{"perplexity", []string{"sonar"}},
	{"voyage", []string{"voyage"}},
	{"dashscope", []string{"qwen", "qwq"}},
}

// Maker returns the provider that a name in lower case stands for if nothing else names one, or "".
func Maker(model string) string {
	for _, m := range makers {
		for _, prefix := range m.prefixes {
			if strings.HasPrefix(model, prefix) {
				return m.provider
			}
		}
	}
	return ""
}
