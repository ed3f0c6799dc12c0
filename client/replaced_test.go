package client_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
)

func TestAClientWarnsOnceAboutAReplacedLimit(t *testing.T) {
	var log bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	plan := client.Policy{Name: "plan", Match: "planned", Capacity: 3, RefillRate: ratelimit.Whole(3), IntervalSeconds: ratelimit.Whole(60)}
	if _, err := c.Policies.Put(t.Context(), plan); err != nil {
		t.Fatal(err)
	}
	export := client.InlinePolicy{Capacity: 3, RefillRate: ratelimit.Whole(3), IntervalSeconds: ratelimit.Whole(3600), Name: "export"}
	for _, step := range []struct {
		agent    string
		warnings int
	}{{"other", 0}, {"planned", 1}, {"planned", 1}} {
		if _, err := c.Agents.ConsumeInline(t.Context(), step.agent, 1, export); err != nil {
			t.Fatal(err)
		}
		if got := strings.Count(log.String(), "limit=export"); got != step.warnings {
			t.Fatalf("after a call of %s, the log has %d warnings, want %d: %s", step.agent, got, step.warnings, &log)
		}
	}
}
