package ratelimit

import "testing"

func TestABanCoversBothSpellingsOfAVersionOfClaude(t *testing.T) {
	list := AllowList{Patterns: []string{"!claude-opus-4.5", "!claude-haiku-4-5", "!gpt-4-*"}}
	for model, want := range map[string]bool{
		"claude-opus-4-5": false, "claude-opus-4-5-20251101": false, "us.anthropic.claude-opus-4-5-20251101-v1:0": false,
		"anthropic/claude-haiku-4.5": false, "claude-opus-4-1": true, "gpt-4.1": true,
	} {
		if got := list.permits("", model); got != want {
			t.Errorf("%s is permitted: %v", model, got)
		}
	}
}
