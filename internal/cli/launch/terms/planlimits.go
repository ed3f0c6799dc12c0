package terms

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"
)

// Both vendors list the windows of a login at no cost. Their agents show these lists in /usage and
// in /status.
const (
	claudeLimitsPath  = "/api/oauth/usage"
	chatGPTLimitsPath = "/backend-api/wham/usage"
	// MaxLimitsBytes is the size of the longest list that a run reads.
	MaxLimitsBytes = 1 << 20
)

// AsksForLimits reports whether the answer to a request lists the windows of a plan.
func AsksForLimits(r *http.Request) bool {
	hasPath := strings.HasSuffix(r.URL.Path, claudeLimitsPath) || strings.HasSuffix(r.URL.Path, chatGPTLimitsPath)
	return r.Method == http.MethodGet && hasPath
}

// FetchLimits asks the server of a call for the windows of the login in the headers of that call.
func FetchLimits(ctx context.Context, transport http.RoundTripper, origin string, call http.Header) ([]Window, error) {
	const patience = 5 * time.Second
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	path := claudeLimitsPath
	if call.Get("Chatgpt-Account-Id") != "" {
		path = chatGPTLimitsPath
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, origin+path, nil)
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"Authorization", "Chatgpt-Account-Id", "Anthropic-Beta", "User-Agent"} {
		request.Header[name] = call[name]
	}
	answer, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return nil, errors.New(answer.Status)
	}
	text, err := io.ReadAll(io.LimitReader(answer.Body, MaxLimitsBytes))
	return ReadLimits(text, time.Now()), err
}

// limitList has the members of both vendors' lists.
type limitList struct {
	FiveHour  claudeWindow   `json:"five_hour"`
	SevenDay  claudeWindow   `json:"seven_day"`
	Limits    []claudeWindow `json:"limits"`
	RateLimit struct {
		Primary   chatGPTWindow `json:"primary_window"`
		Secondary chatGPTWindow `json:"secondary_window"`
	} `json:"rate_limit"`
}

type claudeWindow struct {
	Utilization, Percent *float64  // Both are percentages here, unlike the utilization in a header.
	Resets               time.Time `json:"resets_at"`
	Scope                struct {
		Model struct {
			Name string `json:"display_name"`
		}
	}
}

type chatGPTWindow struct {
	Used    *float64 `json:"used_percent"`
	Seconds int      `json:"limit_window_seconds"`
	Resets  int64    `json:"reset_at"`
}

// ReadLimits returns the windows in a list that has arrived at the time now.
func ReadLimits(text []byte, now time.Time) (windows []Window) {
	var list limitList
	if json.Unmarshal(text, &list) != nil {
		return nil
	}
	add := func(name string, used *float64, resets time.Time) {
		if used != nil && *used >= 0 {
			windows = append(windows, Window{name, *used, plausibleReset(resets, now), now})
		}
	}
	add("5h", list.FiveHour.Utilization, list.FiveHour.Resets)
	add("7d", list.SevenDay.Utilization, list.SevenDay.Resets)
	for _, limit := range list.Limits {
		for name, word := range scopes {
			if strings.Contains(strings.ToLower(limit.Scope.Model.Name), word) {
				add(name, limit.Percent, limit.Resets)
			}
		}
	}
	for _, w := range []chatGPTWindow{list.RateLimit.Primary, list.RateLimit.Secondary} {
		if w.Seconds >= 60 {
			add(windowName(w.Seconds/60), w.Used, time.Unix(w.Resets, 0))
		}
	}
	return windows
}
