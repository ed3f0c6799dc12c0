package api

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// maxOnceKey bounds an idempotency key, in bytes.
const maxOnceKey = 255

// retryPrefix begins the keys that a client makes for its own repetitions of a reservation.
const retryPrefix = "clawd-retry:"

// Once is a call with an idempotency key: it takes effect once in the cluster, however often and at however many nodes it is
// repeated. A method that gets one stores the response together with what it changed, by one of the functions below, and sets
// Kept. It does so only for calls that took effect: a repeated denial is decided again.
type Once struct {
	Tenant string
	Key    string
	Digest [16]byte // of the request
	// ForRetries reports a key that covers only the repetitions of one client, which end within minutes.
	ForRetries bool

	isTentative bool // the key has wire.TentativeKeyPrefix

	// Decided encodes the response to a consume call or a batch, Held that to a granted hold, JSON that to any other call. They
	// are called under locks and must be quick.
	Decided func(d []Decision, binding int) []byte
	Held    func(d *HoldDecision) []byte
	JSON    func(status int, v any) []byte

	Kept bool
	// State is for the OnceKeeper.
	State any
}

// newOnce describes a request with a valid key.
func newOnce(caller *access.Caller, key string, digest [16]byte) *Once {
	return &Once{
		Tenant: tenantName(caller), Key: onceSpace(caller) + key, Digest: digest,
		ForRetries: strings.HasPrefix(key, retryPrefix), isTentative: strings.HasPrefix(key, wire.TentativeKeyPrefix), JSON: jsonAnswer,
	}
}

// OnceKeeper stores the responses to calls with an idempotency key.
type OnceKeeper interface {
	// BeginOnce returns the response to an earlier call with the key, or nil; then no other call may use the key until EndOnce.
	// Errors: ErrUnderWay, ErrUnprocessable (the key was used for another request), ErrUnavailable.
	BeginOnce(ctx context.Context, o *Once) (answer []byte, err error)
	EndOnce(o *Once)
	// KeepOnce stores the response to a call whose effects may be repeated without harm, and returns when it is on disk.
	KeepOnce(ctx context.Context, o *Once, answer []byte) error
}

var errNoAnswerKept = fmt.Errorf("%w: this node has no answer for the idempotency key: omit %s to make the call",
	ErrNotFound, wire.HeaderReplayOnly)

type onceKey struct{}

// onceOf is the Once of a request, nil for one without a key.
func onceOf(r *http.Request) *Once {
	o, _ := r.Context().Value(onceKey{}).(*Once)
	return o
}

// once lets a request with an idempotency key take effect once. A response of h with a status of 2xx is stored by the method that
// changed something, or afterwards if repeating the call changes nothing.
func once(keeper OnceKeeper, maxBody int64, h handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		key, given, err := idempotencyKey(r.Header)
		if err != nil {
			return err
		}
		if !given {
			return h(w, r)
		}
		var body bytes.Buffer
		read := readBody
		if r.Method == http.MethodPut {
			read = readBytes // a value of the store is not text
		}
		if err := read(w, r, maxBody, &body); err != nil {
			return err
		}
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body.Bytes())), int64(body.Len())
		o := newOnce(callerOf(w), key, digestOf(r, body.Bytes()))
		endTurn(w) // the call may wait for an earlier one, and the handler takes a new turn
		was, err := keeper.BeginOnce(r.Context(), o)
		if err != nil {
			return err
		}
		if was != nil {
			return replay(w, was)
		}
		defer keeper.EndOnce(o)
		if r.Header.Get(wire.HeaderReplayOnly) == "true" {
			return errNoAnswerKept
		}
		return keep(w, r, keeper, o, h)
	}
}

// onceSpace separates the idempotency keys of each scope, so that a caller can neither block the calls of another scope nor read their
// responses. It survives the rotation of a key. No idempotency key begins with a tab.
func onceSpace(c *access.Caller) string {
	if !c.Scoped() {
		return ""
	}
	scope := c.Scope()
	sum := sha256.Sum256([]byte(scope.Agents + "\x00" + scope.KVPrefix))
	return "\t" + string(sum[:16])
}

// keep runs h and stores its response.
func keep(w http.ResponseWriter, r *http.Request, keeper OnceKeeper, o *Once, h handler) error {
	captured := &capture{ResponseWriter: w}
	if err := h(captured, r.WithContext(context.WithValue(r.Context(), onceKey{}, o))); err != nil {
		return err
	}
	if !o.Kept && captured.status/100 == 2 {
		b := secretAnswer()
		if w.Header().Get("Cache-Control") != noStore {
			b = encodeAnswer(captured.status, w.Header(), captured.body.Bytes())
		}
		if len(b) <= maxOnceAnswer {
			if err := keeper.KeepOnce(r.Context(), o, b); err != nil {
				return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err) // the call itself has succeeded
			}
		}
	}
	w.WriteHeader(captured.status)
	_, _ = w.Write(captured.body.Bytes()) // the client may have disconnected
	return nil
}

// noStore is the Cache-Control of a response with a new API key.
const noStore = "no-store"

// secretAnswer is stored instead of a response with a new API key, because no node may keep the secret.
var secretAnswer = sync.OnceValue(func() []byte {
	p := blank(http.StatusConflict)
	p.Field = onceField
	p.Detail = "an earlier attempt of this request has created the API key, which cannot be shown again: rotate or revoke that key"
	return encodeAnswer(p.Status, http.Header{"Content-Type": typeProblem}, appendLine(nil, p))
})

// capture holds a response back until it is stored.
type capture struct {
	http.ResponseWriter
	status int
	body   bytes.Buffer
}

func (c *capture) WriteHeader(status int) { c.status = status }

func (c *capture) Write(b []byte) (int, error) {
	if c.status == 0 {
		c.status = http.StatusOK
	}
	return c.body.Write(b)
}

// Unwrap is for callerOf.
func (c *capture) Unwrap() http.ResponseWriter { return c.ResponseWriter }

const onceField = "Idempotency-Key"

// idempotencyKey reads the header field.
func idempotencyKey(h http.Header) (key string, given bool, err error) {
	v := h[onceField]
	switch {
	case len(v) == 0:
		return "", false, nil
	case len(v) > 1:
		return "", true, Invalid(onceField, "is given more than once")
	}
	key, err = parseOnceKey(v[0])
	return key, true, err
}

// parseOnceKey reads the value of the field. draft-ietf-httpapi-idempotency-key-header wants a
// quoted string; most clients send it bare.
func parseOnceKey(value string) (string, error) {
	key := strings.TrimSpace(value)
	visible := key
	if len(key) >= 2 && key[0] == '"' && key[len(key)-1] == '"' {
		key = key[1 : len(key)-1]
		visible = strings.ReplaceAll(key, " ", "") // a string of RFC 9651 may have spaces
	}
	if key == "" || len(key) > maxOnceKey || !printable(visible) {
		return "", Invalid(onceField, "must be 1 to %d visible ASCII characters; with spaces, it must be in double quotes", maxOnceKey)
	}
	return key, nil
}

// digestOf distinguishes requests that are sent with one key. It ignores ?attempt=, which only counts repetitions, and ?wait_ms=,
// because a repetition has less time left.
func digestOf(r *http.Request, body []byte) [16]byte {
	query := strings.Join(slices.DeleteFunc(strings.Split(r.URL.RawQuery, "&"), func(pair string) bool {
		return strings.HasPrefix(pair, "attempt=") || strings.HasPrefix(pair, waitParam+"=")
	}), "&")
	return requestDigest(r.Method, r.URL.EscapedPath(), query, body)
}

func requestDigest(method, path, query string, body []byte) (d [16]byte) {
	text := make([]byte, 0, 512)
	for _, part := range []string{method, path, query} {
		text = append(append(text, part...), 0)
	}
	h := sha256.New()
	_, _ = h.Write(text) // never fails
	_, _ = h.Write(body)
	copy(d[:], h.Sum(text[:0]))
	return d
}

// maxOnceAnswer bounds a stored response. Calls with a longer one are answered again.
const maxOnceAnswer = 64 << 10

// answerFields are the header fields of a stored response.
var answerFields = []string{
	"Content-Type", "Etag", "Location", "Ratelimit", "Ratelimit-Policy", "X-Ratelimit-Limit", "X-Ratelimit-Remaining", "X-Ratelimit-Reset",
}

// encodeAnswer is the stored form of a response: its HTTP/1.1 message.
func encodeAnswer(status int, h http.Header, body []byte) []byte {
	answer := http.Response{
		ProtoMajor: 1, ProtoMinor: 1, StatusCode: status, Header: make(http.Header),
		ContentLength: int64(len(body)), Body: io.NopCloser(bytes.NewReader(body)),
	}
	for _, name := range answerFields {
		if v := h[name]; len(v) > 0 {
			answer.Header[name] = v
		}
	}
	var b bytes.Buffer
	_ = answer.Write(&b) // to memory
	return b.Bytes()
}

// repetition is the response to a repeated call.
type repetition struct {
	status int
	header http.Header
	body   []byte
}

// repetitionOf decodes a stored response.
func repetitionOf(stored []byte) (r repetition, err error) {
	answer, err := http.ReadResponse(bufio.NewReader(bytes.NewReader(stored)), nil)
	if err != nil {
		return r, fmt.Errorf("stored response: %w", err)
	}
	defer func() { _ = answer.Body.Close() }() // memory
	if r.body, err = io.ReadAll(io.LimitReader(answer.Body, maxOnceAnswer)); err != nil {
		return r, fmt.Errorf("stored response: %w", err)
	}
	r.status = answer.StatusCode
	r.header = http.Header{"Idempotent-Replayed": {"true"}}
	for _, name := range answerFields {
		if v := answer.Header[name]; len(v) > 0 {
			r.header[name] = v
		}
	}
	return r, nil
}

// replay sends the stored response.
func replay(w http.ResponseWriter, stored []byte) error {
	r, err := repetitionOf(stored)
	if err != nil {
		return err
	}
	maps.Copy(w.Header(), r.header)
	w.WriteHeader(r.status)
	_, _ = w.Write(r.body) // the client may have disconnected
	return nil
}

// jsonAnswer is the stored form of what writeJSON writes.
func jsonAnswer(status int, v any) []byte {
	return encodeAnswer(status, http.Header{"Content-Type": typeJSON}, appendLine(nil, v))
}
