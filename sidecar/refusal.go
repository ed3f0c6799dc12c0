package sidecar

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// The clients of OpenAI and Anthropic repeat a call after a wait of up to clientTimeout. Beyond agentTimeout, a user takes an agent
// that waits without a word for one that hangs.
const clientTimeout, agentTimeout = time.Minute, 5 * time.Minute

// deny answers a call that a limit denies. Clients retry a 429, and some sleep for as long as its
// Retry-After says, even for weeks. They show the message and exit after a 402 without that header.
func (s *Server) deny(w http.ResponseWriter, r *http.Request, agent string, d *Denial) {
	s.gateway.Count(api.GatewayDenied, 1)
	answer := refusal{status: http.StatusTooManyRequests, message: d.Message + s.advice(r), wait: d.Wait, denial: d.fields(agent)}
	soon := d.Wait > 0 && d.Wait <= clientTimeout && d.Cause != wire.CauseStopped
	refills := (d.Cause.Passing() || d.Cause == "") && d.Wait <= agentTimeout
	switch {
	case d.Unavailable:
		answer.status, answer.message = http.StatusServiceUnavailable, d.Message
	case soon:
	default:
		w.Header().Set("X-Should-Retry", "false")
		if !refills && s.opts.BudgetStatus != http.StatusTooManyRequests {
			answer.status, answer.wait = http.StatusPaymentRequired, 0
		}
	}
	answer.write(w, r)
}

// fields returns what a program learns about the denial of an agent's call.
func (d *Denial) fields(agent string) *wire.ModelDenial {
	fields := *cmp.Or(d.Fields, &wire.ModelDenial{Cause: cmp.Or(d.Cause, wire.CauseUnavailable)})
	fields.Agent = agent
	return &fields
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
	answer := refusal{status: api.HTTPStatus(err), message: "clawd: " + message, wait: wait}
	if answer.status == http.StatusForbidden {
		answer.message += s.advice(r)
	}
	answer.denial = denialOfError(err)
	answer.write(w, r)
}

// denialOfError returns the fields of an error that a program takes for a denial, or nil.
func denialOfError(err error) *wire.ModelDenial {
	switch {
	case errors.Is(err, ratelimit.ErrModelNotAllowed):
		return &wire.ModelDenial{Cause: wire.CauseModel}
	case errors.Is(err, api.ErrStopped):
		return &wire.ModelDenial{Cause: wire.CauseStopped}
	case errors.Is(err, api.ErrUnavailable):
		return &wire.ModelDenial{Cause: wire.CauseUnavailable}
	}
	return nil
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

	Denial *wire.ModelDenial `json:"clawd,omitempty"`
}

// refusal is an answer of the sidecar itself.
type refusal struct {
	status  int
	message string
	wait    time.Duration
	denial  *wire.ModelDenial // nil unless a limit has denied the call
}

// refuse answers a call with an error other than a denial.
func refuse(w http.ResponseWriter, r *http.Request, status int, message string) {
	(&refusal{status: status, message: message}).write(w, r)
}

// write answers a call in the format that its client reads.
func (a *refusal) write(w http.ResponseWriter, r *http.Request) {
	if a.denial != nil {
		fields, _ := json.Marshal(a.denial) // It has only texts and a time.
		w.Header().Set(wire.HeaderDenial, asciiJSON(fields))
	}
	beginRefusal(w, a.status, a.wait)
	detail := detailOf(a.status, a.message)
	detail.Denial = a.denial
	if geminiMethod.MatchString(r.URL.Path) {
		// The AI SDK shows the message only if the error has a number as its code, and a status.
		detail.Code, detail.Status = a.status, googleStatus(a.status)
	}
	var body any = refusalBody{"error", detail, a.message}
	if strings.HasPrefix(r.UserAgent(), "ollama") && strings.Contains(r.URL.Path, "/api/") {
		body = map[string]string{"error": a.message}
	}
	_ = json.NewEncoder(w).Encode(body) // the program may have disconnected
}

// asciiJSON escapes the other characters of a JSON text, because clients read a header as Latin-1.
func asciiJSON(text []byte) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune(string(text))) {
		if unit < unicode.MaxASCII {
			out = append(out, byte(unit))
		} else {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return string(out)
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
