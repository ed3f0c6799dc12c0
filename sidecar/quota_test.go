package sidecar

import (
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"
)

func TestAPoolHearsEachFormOfADelay(t *testing.T) {
	const gemini = `{"error": {"code": 429, "details": [{"retryDelay": "17.5s"}]}}`
	for _, c := range []struct {
		header      http.Header
		body        string
		name, value string
	}{
		{nil, gemini, "retry-after", "17.5"},
		{nil, gemini + strings.Repeat(" ", 20_000), "retry-after", "17.5"},
		{http.Header{"Retry-After": {"3"}}, gemini, "retry-after", "3"},
		{http.Header{"Retry-After-Ms": {"250"}, "Server": {"x"}}, "", "retry-after-ms", "250"},
	} {
		r := &http.Response{StatusCode: http.StatusTooManyRequests, Header: c.header}
		r.Body = io.NopCloser(strings.NewReader(c.body))
		if got := quotaHeaders(r); !maps.Equal(got, map[string]string{c.name: c.value}) {
			t.Errorf("got %v, want %s: %s", got, c.name, c.value)
		}
		if body, err := io.ReadAll(r.Body); err != nil || string(body) != c.body {
			t.Errorf("the caller gets %d of %d bytes: %v", len(body), len(c.body), err)
		}
	}
}

func TestAnAccountWithoutCreditIsNoRateLimit(t *testing.T) {
	for code, want := range map[string]int{"insufficient_quota": http.StatusPaymentRequired, "rate_limit_exceeded": http.StatusTooManyRequests} {
		r := &http.Response{StatusCode: http.StatusTooManyRequests, Body: io.NopCloser(strings.NewReader(`{"error":{"code":"` + code + `"}}`))}
		if got := poolStatus(r); got != want {
			t.Errorf("%s: the pool hears %d, want %d", code, got, want)
		}
	}
}
