package modelname

import "testing"

func TestAPatternSelectsModelsAndProviders(t *testing.T) {
	for _, c := range []struct {
		pattern, provider, model string
		want                     bool
	}{
		{"gpt-5*", "openai", "gpt-5.4", true},
		{"gpt-5*", "openrouter", "openai/GPT-5.4", true},
		{"gpt-4o", "", "azure/gpt-4o#search", true},
		{"gpt-5*", "openai", "gpt-4o", false},
		{"open*", "openai", "gpt-4o", false},
		{"*", "openai", "", false},
		{"openai/*", "openai", "anything", true},
		{"openai/gpt-4o", "api.openai.com", "gpt-4o", true},
		{"openai/gpt-4o", "openai", "gpt-4o-mini", false},
		{"openai/*", "azure", "gpt-4o", false},
		{"openai/*", "api.groq.com", "llama-3.3-70b", false},
		{"openai/*", "openrouter", "openai/gpt-4o", true},
		{"openai/*", "", "gpt-4o-2024-08-06", true},
		{"openai/*", "", "azure/gpt-4o", false},
		{"openai/*", "", "claude-opus-5", false},
		{"google/*", "", "models/gemini-2.5-pro", true},
		{"together/*", "", "together_ai/meta-llama/Llama-3", true},
		{"corp/gpt*", "corp", "gpt-4o", true},
		{"*/gpt-4o", "openai", "gpt-4o", true},
	} {
		if got := Matches([]string{c.pattern}, c.provider, c.model); got != c.want {
			t.Errorf("pattern %q, provider %q, model %q: got %v", c.pattern, c.provider, c.model, got)
		}
	}
}
