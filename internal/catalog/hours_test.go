package catalog

import (
	"cmp"
	"testing"
	"time"
)

func TestPricesVaryByHostAndHour(t *testing.T) {
	monday := time.Date(2026, 12, 28, 0, 0, 0, 0, time.UTC).In(time.FixedZone("", -5*3600))
	for _, c := range []struct {
		host, model string
		after       time.Duration
		percent     int64
	}{
		{"api.deepseek.com", "deepseek-v4-flash", time.Hour - 1, 50},
		{"api.deepseek.com", "deepseek-v4-flash", time.Hour, 100},
		{"api.deepseek.com", "deepseek-v4-flash", 23 * time.Hour, 50},
		{"api.deepseek.com", "deepseek-v4-flash", -22 * time.Hour, 50},
		{"openrouter.ai", "deepseek/deepseek-v4-flash", 0, 100},
		{"eu.api.openai.com", "gpt-5.4", 0, 110},
		{"eu.api.openai.com", "gpt-4o", 0, 100},
		{"api.openai.com", "gpt-5.4", 0, 100},
		{"api.eu.mistral.ai", "mistral-small-latest", 0, 110},
		{"api.mistral.ai", "mistral-small-latest", 0, 100},
		{"us-east5-aiplatform.googleapis.com", "claude-sonnet-4-5@20250929", 0, 110},
		{"aiplatform.googleapis.com", "claude-sonnet-4-5@20250929", 0, 100},
	} {
		facts := IncludedFacts.Of(c.host, c.model)
		if got := cmp.Or(facts.PercentAt(monday.Add(c.after)), 100); got != c.percent {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func FuzzHours(f *testing.F) {
	for _, text := range []string{"12345:10-24", "8:0-1", "1:3-2", "1:0-25", "1 1:0-1"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var week WeekHours
		err := week.add(text)
		for _, day := range week {
			if day >= 1<<24 || err != nil && day != 0 {
				t.Errorf("got %b, %v", week, err)
			}
		}
	})
}
