package sidecar

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"regexp"
	"strings"
)

// quotaHeaders returns what an answer says about the provider's quota.
func quotaHeaders(r *http.Response) map[string]string {
	const mostHeaders, longestHeader = 32, 128
	headers := make(map[string]string)
	if r.StatusCode == http.StatusTooManyRequests && r.Header.Get("Retry-After") == "" {
		if delay := geminiDelay.FindSubmatch(peekBody(r)); delay != nil {
			headers["retry-after"] = string(delay[1])
		}
	}
	for name, values := range r.Header {
		name = strings.ToLower(name)
		aboutQuota := strings.HasPrefix(name, "retry-after") || strings.Contains(name, "ratelimit")
		if aboutQuota && len(headers) < mostHeaders && len(name)+len(values[0]) <= longestHeader {
			headers[name] = values[0]
		}
	}
	return headers
}

// poolStatus returns the status from which a pool learns. OpenAI also answers 429 if an account has
// no credit, which says nothing about its rate.
func poolStatus(r *http.Response) int {
	if r.StatusCode == http.StatusTooManyRequests && bytes.Contains(peekBody(r), []byte(`"insufficient_quota"`)) {
		return http.StatusPaymentRequired
	}
	return r.StatusCode
}

// geminiDelay matches the seconds of a RetryInfo, which Gemini sends instead of Retry-After.
var geminiDelay = regexp.MustCompile(`"retryDelay"\s*:\s*"([\d.]{1,20})s"`)

// peekBody returns the beginning of a body, and leaves all of it to the caller of the model.
func peekBody(r *http.Response) []byte {
	const size = 8 << 10
	buffered := bufio.NewReaderSize(r.Body, size)
	r.Body = struct {
		io.Reader
		io.Closer
	}{buffered, r.Body}
	head, _ := buffered.Peek(size) // A short body is no error here.
	return head
}
