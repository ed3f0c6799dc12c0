package catalog

import "testing"

func TestAnUnknownNameGetsThePriceOfItsPredecessor(t *testing.T) {
	table := New("date\t2026-01-01\nsource\tl\ttest\n" +
		"anthropic/claude-opus-4\tl\t0\t0\t=15,75\n" +
		"anthropic/claude-opus-5\tl\t0\t128000\t=5,25\n" +
		"anthropic/claude-opus-5-5\tl\t0\t0\t=4,20\n" +
		"anthropic/claude-haiku-5\tl\t0\t0\t=1,5\n" +
		"bedrock/us.anthropic.claude-opus-5\tl\t0\t0\t=5.5,27.5\n" +
		"bedrock/global.anthropic.claude-opus-5\tl\t0\t0\t=5,25\n" +
		"openai/ft:gpt-4o-mini-2024-07-18\tl\t0\t0\t=0.3,1.2\n" +
		"openai/gpt-5\tl\t0\t0\t=2,10\n" +
		"openai/gpt-5-mini\tl\t0\t0\t=1,2\n" +
		"openai/gpt-5-pro\tl\t0\t0\t=15,120\n" +
		"mistral/mistral-large-3\tl\t0\t0\t=2,6\n" +
		"mistral/mistral-ocr-4\tl\t0\t0\t#image=,,,,0.004\t=0,0\n" +
		"fireworks_ai/glm-4p6\tl\t0\t0\t=0.5,2\n" +
		"zai/glm-5.3\tl\t0\t0\t=1,4\n" +
		"groq/llama-3.3-70b\tl\t0\t0\t=0.5,0.8\n" +
		"openrouter/anthropic/claude-opus-5\tl\t1000000\t0\t=5,25\n" +
		"openrouter/meta-llama/llama-3.3-70b\tl\t0\t0\t=0.1,0.3\n")
	for _, c := range [][3]string{
		{"anthropic", "claude-opus-5-6", "claude-opus-5-5"},
		{"anthropic", "claude-opus-5-2", "claude-opus-5"},
		{"anthropic", "claude-opus-9-1", "claude-opus-5-5"},
		{"", "claude-haiku-6", "claude-haiku-5"},
		{"bedrock", "eu.anthropic.claude-opus-6-v1:0", "us.anthropic.claude-opus-5"},
		{"bedrock", "arn:aws:bedrock:us-east-1:1:inference-profile/global.anthropic.claude-opus-5", "global.anthropic.claude-opus-5"},
		{"openai", "gpt-7", "gpt-5"},
		{"openai", "gpt-7-mini", "gpt-5-mini"},
		{"openai", "gpt-7-pro", "gpt-5-pro"},
		{"azure", "prod-gpt-5-eu", "gpt-5"},
		{"openai", "ft:gpt-4o-mini-2024-07-18:org::id", "ft:gpt-4o-mini-2024-07-18"},
		{"openrouter", "meta-llama/llama-3.3-70b:nitro", "groq/llama-3.3-70b"},
		{"cerebras", "llama3.3-70b", "groq/llama-3.3-70b"},
		{"mistral", "mistral-ocr-9", "mistral-ocr-4"},
		{"mistral", "mistral-huge-4", "mistral-large-3"},
		{"zai", "glm-6", "glm-5.3"},
		{"azure", "prod", ""},
		{"", "", ""},
	} {
		if got := table.Similar(c[0], c[1]); got != c[2] {
			t.Errorf("%s at %s: got %q, want %q", c[1], c[0], got, c[2])
		}
	}
	if l, _ := table.Find("openrouter", "anthropic/claude-opus-5"); l.Prices[0].MaxOutputTokens != 128_000 {
		t.Errorf("the largest output at a router is %d, and not that of the maker", l.Prices[0].MaxOutputTokens)
	}
}

func TestLaterFactsReplaceEarlierOnes(t *testing.T) {
	list, err := ParseFacts("# a comment\nopenrouter\t*\tcost=stated\thost-factor=4\n*\tnew-*\tsearches=2\thost-factor=1.25\n")
	want := Facts{Searches: 2, StatesCost: true, HostPercent: 125}
	if got := list.Of("openrouter.ai", "maker/New-1"); err != nil || got != want || list.Of("openai", "old") != (Facts{}) {
		t.Errorf("got %+v, %v", got, err)
	}
	if _, err := ParseFacts("*\t*\tsearch=1\n"); err == nil {
		t.Error("an unknown fact is accepted")
	}
}
