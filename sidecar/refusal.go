package sidecar

import (
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
)

// The clients of OpenAI and Anthropic repeat a call after a wait of up to clientTimeout. Beyond agentTimeout, a user takes an agent
// that waits without a word for one that hangs.
const clientTimeout, agentTimeout = time.Minute, 5 * time.Minute

// deny answers a call that a limit denies. Clients retry a 429, and may sleep for hours, unless the header says otherwise. Agents
// ignore that header, but they show the message and exit after a 402 without Retry-After.
func (s *Server) deny(w http.ResponseWriter, r *http.Request, d *Denial) {
	s.gateway.Count(api.GatewayDenied, 1)
	if d.Unavailable {
		refuse(w, r, http.StatusServiceUnavailable, d.Message, d.Wait)
		return
	}
	soon := d.Wait > 0 && d.Wait <= clientTimeout && d.Cause != wire.CauseStopped
	if !soon {
		w.Header().Set("X-Should-Retry", "false")
	}
	refills := (d.Cause.Passing() || d.Cause == "") && d.Wait <= agentTimeout
	if s.opts.BudgetStatus == http.StatusPaymentRequired && !soon && !refills {
		refuse(w, r, http.StatusPaymentRequired, d.Message+s.advice(r), 0)
		return
	}
	refuse(w, r, http.StatusTooManyRequests, d.Message+s.advice(r), d.Wait)
}

func (s *Server) advice(r *http.Request) string {
	if s.opts.Advice == nil {
		return ""
	}
	return s.opts.Advice(r)
}

// reject answers with the status that the API has for an error.
func (s *Server) reject(w http.ResponseWriter, r *http.Request, err error) {
	message, result := s.gateway.Explain(r.Context(), err)
	s.gateway.Count(result, 1)
	var wait time.Duration
	if quota, ok := errors.AsType[*api.QuotaError](err); ok {
		wait = quota.Wait
	}
	if errors.Is(err, api.ErrUnauthorized) {
		w.Header().Set("WWW-Authenticate", `Bearer realm="clawd"`)
		message += "; to send the provider's key as well, join both with a colon (ock_…:sk-…), or put clawd's into " + keyHeader
	}
	if api.HTTPStatus(err) == http.StatusForbidden {
		message += s.advice(r)
	}
	refuse(w, r, api.HTTPStatus(err), "clawd: "+message, wait)
}

// refusalBody is a format for errors that the clients of OpenAI, Anthropic, Gemini and Bedrock read.
type refusalBody struct {
	Type    string        `json:"type"`
	Error   refusalDetail `json:"error"`
	Message string        `json:"message"`
}

type refusalDetail struct {
	Type    string `json:"type"`
	Message string `json:"message"`
	Code    any    `json:"code,omitempty"`   // a text, or for Gemini the HTTP status
	Status  string `json:"status,omitempty"` // only for Gemini
}

// refuse answers a call with an error, in the format that its client reads.
func refuse(w http.ResponseWriter, r *http.Request, status int, message string, wait time.Duration) {
	beginRefusal(w, status, wait)
	var body any
	switch {
	case strings.HasPrefix(r.UserAgent(), "ollama") && strings.Contains(r.URL.Path, "/api/"):
		body = map[string]string{"error": message}
	case geminiMethod.MatchString(r.URL.Path):
		// The AI SDK shows the message only if the error has a number as its code, and a status.
		detail := detailOf(status, message)
		detail.Code, detail.Status = status, googleStatus(status)
		body = refusalBody{"error", detail, message}
	default:
		body = refusalBody{"error", detailOf(status, message), message}
	}
	_ = json.NewEncoder(w).Encode(body) // the program may have disconnected
}

func detailOf(status int, message string) refusalDetail {
	d := refusalDetail{Type: "invalid_request_error", Message: message}
	switch {
	case status == http.StatusUnauthorized:
		d.Type = "authentication_error"
	case status == http.StatusPaymentRequired:
		d.Type, d.Code = "billing_error", "budget_exceeded"
	case status == http.StatusForbidden:
		d.Type = "permission_error"
	case status == http.StatusTooManyRequests:
		d.Type, d.Code = "rate_limit_error", "rate_limit_exceeded"
	case status >= http.StatusInternalServerError:
		d.Type = "api_error"
	}
	return d
}

// googleStatus returns the name that Google's APIs give to the error of an HTTP status.
func googleStatus(status int) string {
	switch {
	case status == http.StatusUnauthorized:
		return "UNAUTHENTICATED"
	case status == http.StatusForbidden:
		return "PERMISSION_DENIED"
	case status == http.StatusNotFound:
		return "NOT_FOUND"
	case status == http.StatusPaymentRequired, status == http.StatusTooManyRequests:
		return "RESOURCE_EXHAUSTED"
	case status >= http.StatusInternalServerError:
		return "UNAVAILABLE"
	}
	return "INVALID_ARGUMENT"
}

func beginRefusal(w http.ResponseWriter, status int, wait time.Duration) {
	header := w.Header()
	header.Set("Content-Type", "application/json")
	if wait > 0 {
		header.Set("Retry-After", strconv.FormatInt(int64(math.Ceil(wait.Seconds())), 10))
		header.Set("Retry-After-Ms", strconv.FormatInt((wait-1).Milliseconds()+1, 10))
	}
	w.WriteHeader(status)
}
