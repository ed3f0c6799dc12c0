package api

import (
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"net/http"
	"time"
)

// Span is a request of a caller that uses tracing, for the trace exporter.
type Span struct {
	Trace      [16]byte
	ID, Parent [8]byte
	Method     string
	Route      string // template
	Status     int
	RequestID  string // empty when it has none
	Began      time.Time
	Took       time.Duration
}

// Spans receives the spans of requests whose traceparent has the sampled flag. It must not block.
type Spans interface{ Finished(Span) }

// traceContext is the content of a traceparent header (W3C Trace Context, version 00), and the ID of this request's span.
type traceContext struct {
	trace    [16]byte
	parent   [8]byte
	id       [8]byte
	recorded bool // the sampled flag
	known    bool
}

// tracing reports whether logs or an exporter use traces. If not, the header is ignored.
func (o *Options) tracing() bool { return o.Access != nil || o.Spans != nil }

// traceparent parses the header of a request. As the standard requires, a repeated or malformed one is ignored.
func (o *Options) traceparent(h http.Header) (t traceContext) {
	if v := h["Traceparent"]; len(v) == 1 {
		if t = parseTraceparent(v[0]); t.known {
			t.id = o.SpanID()
		}
	}
	return t
}

// parseTraceparent accepts "00-<32 hex>-<16 hex>-<2 hex>" in lower case. Later versions may add fields.
func parseTraceparent(s string) (t traceContext) {
	const length = 2 + 1 + 32 + 1 + 16 + 1 + 2
	if len(s) < length || s[2] != '-' || s[35] != '-' || s[52] != '-' || s[:2] == "ff" || s[:2] == "00" && len(s) != length ||
		len(s) > length && s[length] != '-' {
		return traceContext{}
	}
	var version, flags [1]byte
	for _, part := range []struct {
		into []byte
		text string
	}{{version[:], s[:2]}, {t.trace[:], s[3:35]}, {t.parent[:], s[36:52]}, {flags[:], s[53:55]}} {
		if !lowerHex(part.text) {
			return traceContext{}
		}
		_, _ = hex.Decode(part.into, []byte(part.text)) // it is
	}
	if t.trace == [16]byte{} || t.parent == [8]byte{} {
		return traceContext{}
	}
	t.known, t.recorded = true, flags[0]&1 != 0
	return t
}

func lowerHex(s string) bool {
	for i := range len(s) {
		if c := s[i]; (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return true
}

// randomSpanID never returns zero, which is invalid.
func randomSpanID() (id [8]byte) {
	binary.BigEndian.PutUint64(id[:], rand.Uint64()|1)
	return id
}

// text returns the trace ID, or "".
func (t *traceContext) text() string {
	if !t.known {
		return ""
	}
	return hex.EncodeToString(t.trace[:])
}

// response returns the value of the traceresponse header: the span of this request (W3C Trace Context, level 2).
func (t *traceContext) response() string {
	flags := "-00"
	if t.recorded {
		flags = "-01"
	}
	return "00-" + hex.EncodeToString(t.trace[:]) + "-" + hex.EncodeToString(t.id[:]) + flags
}
