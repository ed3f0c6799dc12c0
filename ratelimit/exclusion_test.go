package ratelimit

import (
	"strings"
	"testing"
)

func TestAListOfModelsExcludesAndCountsDatedNames(t *testing.T) {
	for _, c := range []struct {
		list, provider, model string
		want                  bool
	}{
		{"openai/*,anthropic/*,!claude-opus*", "anthropic", "claude-opus-4-1", false},
		{"!claude-opus*,anthropic/*", "anthropic", "claude-sonnet-4-5", true},
		{"anthropic/*,!claude-opus*", "openai", "gpt-5", false},
		{"!claude-opus*", "openai", "gpt-5", true},
		{"!claude-opus*", "openrouter", "anthropic/Claude-Opus-4.1:nitro", false},
		{"!claude-opus-4-1", "bedrock", "us.anthropic.claude-opus-4-1-20250805-v1:0", false},
		{"!gpt-4o", "openai", "gpt-4o-2024-08-06", false},
		{"!gpt-4o", "openai", "gpt-4o-mini", true},
		{"!openai/gpt-4o", "", "azure/gpt-4o", true},
		{"claude-sonnet-4-5", "anthropic", "claude-sonnet-4-5-20250929", true},
		{"claude-sonnet-4", "anthropic", "claude-sonnet-4-5-20250929", false},
		{"gpt-4o-2024-08-06", "openai", "gpt-4o-2024-05-13", false},
	} {
		plan := Plan{AllowLists: []AllowList{{"red", strings.Split(c.list, ",")}}}
		if err := plan.PermitModel(&Request{Agent: "ada", Provider: c.provider, ModelName: c.model}); (err == nil) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestPatternsThatWouldMatchNothingAreRefused(t *testing.T) {
	for _, pattern := range []string{"!", "!!o3", "! o3", "-o3", "^gpt-5", "gpt-{4o,5}", "gpt-[45]*", "o3|o4", "not o3", "o3;o4", "'o3'"} {
		if CheckModelPatterns([]string{pattern}) == nil {
			t.Errorf("%q is accepted", pattern)
		}
	}
	usual := []string{"*", "!o?", "gpt-4.*", "bedrock/us.anthropic.claude-v1:0", "claude-opus-4@20250514", "claude-opus-4-6[1m]", "~openai/gpt-latest"}
	if err := CheckModelPatterns(usual); err != nil {
		t.Error(err)
	}
}

func TestAChangedBudgetKeepsItsTimeZoneAndAMembersBudgetWarns(t *testing.T) {
	p := Policy{Name: "ada", Parent: "red"}
	for _, step := range [][2]string{
		{"30/month@Europe/Berlin", "30/month@Europe/Berlin"},
		{"40/month", "40/month@Europe/Berlin"},
		{"40/month,2/day", "40/month@Europe/Berlin,2/day@Europe/Berlin"},
		{"40/month@UTC,3/day", "40/month@UTC,3/day@Europe/Berlin"},
	} {
		if err := p.SetBudgets(step[0]); err != nil || p.Validate() != nil || p.BudgetText() != step[1] || len(p.Limits[0].WarnAt) != 2 {
			t.Errorf("%s gives %s with warnings at %v: %v", step[0], p.BudgetText(), p.Limits[0].WarnAt, err)
		}
	}
}
