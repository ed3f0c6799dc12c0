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
		refuseCall(w, r, http.StatusServiceUnavailable, d.Message, d.Wait)
		return
	}
	soon := d.Wait > 0 && d.Wait <= clientTimeout && d.Cause != wire.CauseStopped
	if !soon {
		w.Header().Set("X-Should-Retry", "false")
	}
	refills := (d.Cause.Passing() || d.Cause == "") && d.Wait <= agentTimeout
	if s.opts.BudgetStatus == http.StatusPaymentRequired && !soon && !refills {
		refuseCall(w, r, http.StatusPaymentRequired, d.Message+s.advice(r), 0)
		return
	}
	refuseCall(w, r, http.StatusTooManyRequests, d.Message+s.advice(r), d.Wait)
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
	refuseCall(w, r, api.HTTPStatus(err), "clawd: "+message, wait)
}

// refuseCall is refuse, except for Ollama's own clients, which need the error as a text.
func refuseCall(w http.ResponseWriter, r *http.Request, status int, message string, wait time.Duration) {
	if !strings.HasPrefix(r.UserAgent(), "ollama") || !strings.Contains(r.URL.Path, "/api/") {
		refuse(w, status, message, wait)
		return
	}
	beginRefusal(w, status, wait)
	_ = json.NewEncoder(w).Encode(map[string]string{"error": message}) // the program may have disconnected
}

// refuse answers in a format that the clients of OpenAI, Anthropic, Gemini and Bedrock read.
func refuse(w http.ResponseWriter, status int, message string, wait time.Duration) {
	beginRefusal(w, status, wait)
	type detail struct {
		Type    string `json:"type"`
		Message string `json:"message"`
		Code    string `json:"code,omitempty"`
	}
	d := detail{Type: "invalid_request_error", Message: message}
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
	_ = json.NewEncoder(w).Encode(struct { // the program may have disconnected
		Type    string `json:"type"`
		Error   detail `json:"error"`
		Message string `json:"message"`
	}{"error", d, message})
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
