package fastpath

import (
	"bytes"
	"net"
	"net/http"
	"time"
)

// Bounds of what is served here; longer requests go to net/http.
const (
	maxHead = 4 << 10
	maxBody = 256 << 10
)

// KeyPath begins the only paths of the API for which other methods than POST are served here.
const KeyPath = "/v1/kv/"

// HoldsSuffix ends the only paths for which requests with an idempotency key are served here.
const HoldsSuffix = "/reservations"

// version ends the only request lines that are read here.
const version = " HTTP/1.1"

// beginning is how the requests with one method begin that are served here.
type beginning struct{ method, text string }

var (
	callBeginnings = []beginning{
		{http.MethodPost, "POST /"},
		{http.MethodGet, "GET " + KeyPath},
		{http.MethodPut, "PUT " + KeyPath},
		{http.MethodDelete, "DELETE " + KeyPath},
	}
	checkBeginnings = []beginning{
		{http.MethodHead, "HEAD /"},
		{http.MethodGet, "GET /"},
		{http.MethodPost, "POST /"},
		{http.MethodPut, "PUT /"},
		{http.MethodPatch, "PATCH /"},
		{http.MethodDelete, "DELETE /"},
	}
)

// parser reads the requests of one listener.
type parser struct {
	checks bool               // see Options.Checks
	limit  func(*Request) int // see Options.BodyLimit
}

// Request is one request as it stands in the connection's buffer. Its slices
// are valid until Answer returns.
type Request struct {
	Method string
	Path   []byte // as sent, still percent-encoded
	Query  []byte // without the question mark
	Body   []byte

	// Began is when its last byte was read. Answer may set Done to when the response was ready, which saves the connection a look
	// at the clock, and Delay to how long the response is to be held back.
	Began, Done time.Time
	Delay       time.Duration
	// Closing is whether the connection ends with the response, which then has to say so.
	Closing bool

	// Host is the value of that field.
	Host []byte
	// Authorization is the value of that field, nil when there is none.
	Authorization []byte
	// ID is the value of X-Request-Id, nil when there is none.
	ID []byte
	// ContentType is the value of that field. Only a PUT or a check can have another type than JSON.
	ContentType []byte
	// After is the value of Clawd-After.
	After []byte
	// IdempotencyKey is the value of that field, nil when there is none. Only a reservation has one.
	IdempotencyKey []byte
	// Patience is the value of Clawd-Patience.
	Patience []byte
	// Agent and Tokens are the values of X-Clawd-Agent and X-Clawd-Tokens, nil when there are none.
	Agent, Tokens []byte
	// FromPage is whether a web page may have caused the request: it has an Origin or Sec-Fetch-Site field.
	FromPage bool
	// Conditional is whether the request has an If-Match or If-None-Match field.
	Conditional bool
	// Forwarded is whether a proxy may have passed the request on: it has an X-Forwarded-For, X-Real-Ip or Forwarded field.
	Forwarded bool
	// Traced is whether the request has a traceparent field.
	Traced bool
	// Remote is where the connection comes from.
	Remote net.Addr

	// State is for the Handler.
	State any
}

// parsed is what parse found at the beginning of a buffer.
type parsed int

const (
	whole   parsed = iota // a request that the Handler may take
	partial               // the beginning of one
	headed                // one without the end of its body
	foreign               // anything else: for net/http to judge
)

// parse reads a request from the beginning of b. size is its length when it is
// whole.
func (p parser) parse(b []byte, req *Request) (size int, result parsed) {
	if req.Method, result = p.parseMethod(b); result != whole {
		return 0, result
	}
	line, rest, result := cutLine(b)
	if result != whole {
		return 0, result
	}
	if !parseTarget(line, req) {
		return 0, foreign
	}
	var h head
	for {
		line, after, result := cutLine(rest)
		if result != whole {
			return 0, tooLong(b, result)
		}
		rest = after
		if len(line) == 0 {
			break
		}
		if !h.field(line) {
			return 0, foreign
		}
	}
	if h.host == nil || h.length > maxBody || len(b)-len(rest) > maxHead {
		return 0, foreign
	}
	if p.limit != nil && len(rest) < h.length && h.length > p.limit(req) {
		return 0, foreign
	}
	if h.idempotencyKey != nil && !p.isPlainReservation(req) {
		return 0, foreign
	}
	needsJSON := !p.checks && req.Method != http.MethodPut && (h.length > 0 || h.typed)
	if needsJSON && !isJSON(h.contentType) {
		return 0, foreign
	}
	if len(rest) < h.length {
		return 0, headed
	}
	req.Body = rest[:h.length]
	req.Host = h.host
	req.Authorization = h.authorization
	req.ID = h.id
	req.Forwarded, req.Traced = h.forwarded, h.traced
	req.ContentType = h.contentType
	req.After = h.after
	req.Patience = h.patience
	req.IdempotencyKey = h.idempotencyKey
	req.Agent, req.Tokens = h.agent, h.tokens
	req.FromPage = h.fromPage
	req.Conditional = h.conditional
	return len(b) - len(rest) + h.length, whole
}

func (p parser) isPlainReservation(req *Request) bool {
	isCall := !p.checks && !bytes.HasPrefix(req.Path, []byte(KeyPath))
	return isCall && len(req.Query) == 0 && bytes.HasSuffix(req.Path, []byte(HoldsSuffix))
}

// parseMethod returns the method of a request that may be served here.
func (p parser) parseMethod(b []byte) (string, parsed) {
	beginnings := callBeginnings
	if p.checks {
		beginnings = checkBeginnings
	}
	for i := range beginnings {
		switch known := &beginnings[i]; {
		case len(b) >= len(known.text) && string(b[:len(known.text)]) == known.text:
			return known.method, whole
		case len(b) < len(known.text) && string(b) == known.text[:len(b)]:
			return "", partial
		}
	}
	return "", foreign
}

// tooLong makes a head that does not end within its bound foreign.
func tooLong(b []byte, result parsed) parsed {
	if result == partial && len(b) > maxHead {
		return foreign
	}
	return result
}

// cutLine cuts a line that ends in CRLF. A bare line feed is foreign: net/http
// takes it, and so no two parsers can disagree about it.
func cutLine(b []byte) (line, rest []byte, result parsed) {
	i := bytes.IndexByte(b, '\n')
	switch {
	case i < 0 && len(b) > maxHead:
		return nil, nil, foreign
	case i < 0:
		return nil, nil, partial
	case i == 0 || b[i-1] != '\r':
		return nil, nil, foreign
	}
	return b[:i-1], b[i+1:], whole
}

// parseTarget reads "<method> <path>[?<query>] HTTP/1.1".
func parseTarget(line []byte, req *Request) bool {
	before, end := len(req.Method)+1, len(line)-len(version)
	if end <= before || string(line[end:]) != version {
		return false
	}
	target := line[before:end]
	req.Path, req.Query = target, nil
	if i := bytes.IndexByte(target, '?'); i >= 0 {
		req.Path, req.Query = target[:i], target[i+1:]
	}
	return escaped(req.Path, &pathChar) && escaped(req.Query, &queryChar)
}

// escaped reports whether b has only the given bytes, and percent signs as
// escapes.
func escaped(b []byte, plain *[256]bool) bool {
	for i, c := range b {
		if !plain[c] && (c != '%' || !escape(b[i+1:])) {
			return false
		}
	}
	return true
}

// queryChar are the bytes that a query may have without an escape.
var queryChar = func() (t [256]bool) {
	for c := '!'; c <= '~'; c++ {
		t[c] = c != '%' && c != '#'
	}
	return t
}()

// pathChar are those of a path. net/http accepts more, and then escapes the whole path again: what was an escaped slash
// is a slash from then on, and the name in the path another one.
var pathChar = func() (t [256]bool) {
	t = queryChar
	for _, c := range "\"<>\\^`{|}?" {
		t[c] = false
	}
	return t
}()

// escape reports whether b continues a percent sign correctly: net/http refuses a path
// where it does not.
func escape(b []byte) bool { return len(b) >= 2 && isHex(b[0]) && isHex(b[1]) }

func isHex(c byte) bool { return c >= '0' && c <= '9' || c|0x20 >= 'a' && c|0x20 <= 'f' }

// head is what the header fields said.
type head struct {
	length int
	sized  bool
	typed  bool

	forwarded   bool
	traced      bool
	conditional bool
	fromPage    bool

	host, authorization, id, contentType, after, patience, agent, tokens, idempotencyKey []byte // nil = absent
}

// field takes one header field. It is false for any field that has to do with
// how messages are framed or answered, but for the plain forms below; fields
// of no meaning here are skipped, as net/http's handlers skip them.
func (h *head) field(line []byte) bool {
	i := bytes.IndexByte(line, ':')
	if i <= 0 {
		return false
	}
	name, value := line[:i], trim(line[i+1:])
	if !validName(name) || !validValue(value) {
		return false
	}
	switch len(name) {
	case len("Host"):
		if fold(name, "host") {
			if h.host != nil || !validHost(value) {
				return false
			}
			h.host = value
		}
	case len("Origin"):
		h.fromPage = h.fromPage || fold(name, "origin")
	case len("Content-Length"): // also X-Clawd-Tokens, Clawd-Patience and Sec-Fetch-Site
		if fold(name, "content-length") {
			return h.setLength(value)
		}
		if fold(name, "x-clawd-tokens") {
			return setOnce(&h.tokens, value)
		}
		if fold(name, "clawd-patience") {
			return setOnce(&h.patience, value)
		}
		h.fromPage = h.fromPage || fold(name, "sec-fetch-site")
	case len("Content-Type"): // also X-Request-Id
		if fold(name, "x-request-id") {
			if h.id == nil { // of several the first counts
				h.id = value
			}
			return true
		}
		if fold(name, "content-type") {
			if h.typed {
				return false
			}
			h.typed, h.contentType = true, value
		}
	case len("If-Match"):
		h.conditional = h.conditional || fold(name, "if-match")
	case len("Authorization"): // also If-None-Match and X-Clawd-Agent
		if fold(name, "x-clawd-agent") {
			return setOnce(&h.agent, value)
		}
		h.conditional = h.conditional || fold(name, "if-none-match")
		if fold(name, "authorization") {
			return setOnce(&h.authorization, value) && len(value) > 0
		}
	case len("Traceparent"): // also Clawd-After
		if fold(name, "clawd-after") {
			return setOnce(&h.after, value)
		}
		h.traced = h.traced || fold(name, "traceparent")
	case len("Forwarded"): // also X-Real-Ip
		h.forwarded = h.forwarded || fold(name, "forwarded") || fold(name, "x-real-ip")
	case len("X-Forwarded-For"): // also Idempotency-Key
		if fold(name, "idempotency-key") {
			return setOnce(&h.idempotencyKey, value)
		}
		h.forwarded = h.forwarded || fold(name, "x-forwarded-for")
	case len("Connection"): // also Keep-Alive
		if fold(name, "connection") {
			return fold(value, "keep-alive")
		}
	}
	return !special(name)
}

// setOnce stores the value of a field, and returns false if the field is repeated.
func setOnce(field *[]byte, value []byte) bool {
	first := *field == nil
	*field = value
	return first
}

// maxLengthDigits keeps a length within 32 bits.
const maxLengthDigits = 9

func (h *head) setLength(value []byte) bool {
	if h.sized || len(value) == 0 || len(value) > maxLengthDigits {
		return false
	}
	h.sized = true
	for _, c := range value {
		if c < '0' || c > '9' {
			return false
		}
		h.length = h.length*10 + int(c-'0')
	}
	return true
}

// special are the fields that change what a request means or how it is
// answered; requests with one take the general path.
func special(name []byte) bool {
	switch len(name) {
	case 2:
		return fold(name, "te")
	case 6:
		return fold(name, "expect")
	case 7:
		return fold(name, "upgrade") || fold(name, "trailer")
	case 13:
		return fold(name, "clawd-consume")
	case 15:
		return fold(name, "clawd-usage-age")
	case 16:
		return fold(name, "content-encoding") || fold(name, "proxy-connection")
	case 17:
		return fold(name, "transfer-encoding") || fold(name, "clawd-replay-only") || fold(name, "clawd-turn-counts")
	}
	return false
}

// isJSON accepts the two forms that nearly everybody sends.
func isJSON(value []byte) bool {
	const plain = "application/json"
	if len(value) < len(plain) || !fold(value[:len(plain)], plain) {
		return false
	}
	rest := value[len(plain):]
	return len(rest) == 0 || fold(rest, "; charset=utf-8") || fold(rest, ";charset=utf-8")
}

// validName reports whether name is a token in the sense of RFC 9110.
func validName(name []byte) bool {
	for _, c := range name {
		if !tokenChar[c] {
			return false
		}
	}
	return true
}

var tokenChar = func() (t [256]bool) {
	for c := '0'; c <= '9'; c++ {
		t[c] = true
	}
	for c := 'a'; c <= 'z'; c++ {
		t[c], t[c-'a'+'A'] = true, true
	}
	for _, c := range "!#$%&'*+-.^_`|~" {
		t[c] = true
	}
	return t
}()

func validValue(value []byte) bool {
	for _, c := range value {
		if !valueChar[c] {
			return false
		}
	}
	return true
}

var valueChar = func() (t [256]bool) {
	for c := range t {
		t[c] = c >= ' ' && c != 0x7f || c == '\t'
	}
	return t
}()

// validHost keeps to the characters of names, addresses and ports.
func validHost(value []byte) bool {
	for _, c := range value {
		letter := c|0x20 >= 'a' && c|0x20 <= 'z'
		if !letter && (c < '0' || c > '9') && c != '.' && c != '-' && c != ':' && c != '_' && c != '[' && c != ']' {
			return false
		}
	}
	return len(value) > 0
}

// fold compares with a lower-case word, ignoring the case of letters. b is a
// valid name or value: of its bytes, only letters have the bit of another one
// that the words here contain.
func fold(b []byte, lower string) bool {
	if len(b) != len(lower) {
		return false
	}
	for i, c := range b {
		if c|0x20 != lower[i] {
			return false
		}
	}
	return true
}

func trim(b []byte) []byte {
	for len(b) > 0 && (b[0] == ' ' || b[0] == '\t') {
		b = b[1:]
	}
	for len(b) > 0 && (b[len(b)-1] == ' ' || b[len(b)-1] == '\t') {
		b = b[:len(b)-1]
	}
	return b
}
