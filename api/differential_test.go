package api_test

import (
	"bufio"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
)

var (
	connections = flag.Int("connections", 900, "connections of the differential test, of several requests each")
	firstSeed   = flag.Uint64("seed", 1, "seed of its first connection")
)

// The fast path and net/http answer the same bytes alike: two servers, one of them without the fast path, get the same
// connections, of requests that are mostly ordinary. A failure names the seed of its connection:
//
//	go test ./api -run Differential -seed SEED -connections 1
//	go test ./api -run Differential -seed 1000000 -connections 1000000 -timeout 0
func TestDifferential(t *testing.T) {
	gates := map[string]func() api.Gate{
		"open": func() api.Gate { return nil },
		"without keys": func() api.Gate {
			g := access.NewGuard(access.Options{})
			g.Load(func() {})
			g.ServeAt(api.NewHosts(false))
			return g
		},
		"with keys": func() api.Gate { return gateWithKey(t) },
	}
	listeners := map[string]wayOptions{"API": {}, "checks": {checks: true}, "API with TLS": {encrypted: true}}
	for listener, o := range listeners {
		for name, gate := range gates {
			if o.encrypted && name != "with keys" {
				continue // handshakes are slow
			}
			t.Run(listener+" "+name, func(t *testing.T) {
				t.Parallel()
				compareWays(t, o, gate, name == "with keys", uint64(*connections)/uint64(len(gates))+1)
			})
		}
	}
}

func gateWithKey(t *testing.T) api.Gate {
	g := access.NewGuard(access.Options{})
	g.Load(func() {})
	secret, err := access.ParseSecret(testKey)
	if err != nil {
		t.Fatal(err)
	}
	g.Static([]access.Secret{secret})
	return g
}

// compareWays sends some connections to a listener with a fast path and to one without.
func compareWays(t *testing.T, o wayOptions, gate func() api.Gate, keyed bool, count uint64) {
	o.gate = gate()
	general := startWay(t, o)
	o.gate, o.fast = gate(), true
	fast := startWay(t, o)
	requests := 0
	for i := range count {
		seed := *firstSeed + i
		d := newDialogue(seed, keyed, o.checks)
		got, want := d.hold(t, fast), d.hold(t, general)
		requests += len(want)
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: %q\nfast path %+v\nnet/http  %+v", seed, d.writes, got, want)
		}
		if got, want := fast.backend.spent(), general.backend.spent(); got != want {
			t.Fatalf("seed %d: %q\nthe fast path has changed the backend by %d, net/http by %d", seed, d.writes, got, want)
		}
	}
	// Most requests have to take the fast path, or nothing is compared.
	if share := float64(fast.handler.answered) / float64(requests); *connections > 100 && share < .4 {
		t.Errorf("%d of %d responses are of the fast path", fast.handler.answered, requests)
	}
}

// dialogue is what a client sends on a connection, divided into writes.
type dialogue struct {
	writes  [][]byte
	methods []string // of its requests
}

// hold sends the dialogue and returns the responses up to the end of the connection.
func (d *dialogue) hold(t *testing.T, w *way) (list []exchanged) {
	t.Helper()
	c, err := w.dial()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(2 * time.Minute))
	for _, part := range d.writes {
		if _, err := c.Write(part); err != nil {
			break // the server has closed: an earlier request was malformed
		}
	}
	for r := bufio.NewReader(c); ; {
		asked := &http.Request{Method: http.MethodPost}
		if len(list) < len(d.methods) {
			asked.Method = d.methods[len(list)]
		}
		resp, err := http.ReadResponse(r, asked)
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET):
			return list // after a malformed request, timing decides between EOF and a reset
		case err != nil: // a deadline, if the connection stays open
			t.Fatalf("%q: %v after %+v", d.writes, err, list)
		}
		body, _ := io.ReadAll(resp.Body)
		malformed := resp.StatusCode >= http.StatusBadRequest && resp.Header.Get("Date") == ""
		resp.Header.Del("Date")
		list = append(list, exchanged{resp.StatusCode, resp.Header, string(body)})
		if malformed && asked.Method == http.MethodHead {
			return list // net/http has not read the method, so it sends a body before it closes
		}
	}
}

// dialect makes requests: ordinary ones with something odd here and there.
type dialect struct {
	*rand.Rand
	keyed  bool
	checks bool
}

func newDialogue(seed uint64, keyed, checks bool) *dialogue {
	d := dialect{rand.New(rand.NewPCG(seed, 0)), keyed, checks}
	var stream bytes.Buffer
	var methods []string
	for range 1 + d.IntN(8) {
		text := d.request(seed)
		method, _, _ := strings.Cut(text, " ")
		methods = append(methods, method)
		stream.WriteString(text)
		if d.IntN(30) == 0 && method == http.MethodPost { // after other methods, only the fast path ignores an empty line
			stream.WriteString("\r\n") // as old clients do after a body
		}
	}
	fmt.Fprintf(&stream, "POST /v1/agents/a%d/consume HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", seed)
	all := stream.Bytes()
	if d.IntN(3) > 0 {
		return &dialogue{[][]byte{all}, methods}
	}
	cut := d.IntN(len(all))
	return &dialogue{[][]byte{all[:cut], all[cut:]}, methods}
}

// oneOf sometimes returns an unusual element, and otherwise the ordinary one.
func (d *dialect) oneOf(ordinary string, odd []string) string {
	if d.IntN(25) > 0 {
		return ordinary
	}
	return odd[d.IntN(len(odd))]
}

func (d *dialect) request(seed uint64) string {
	kind := d.IntN(len(calls))
	if d.IntN(2) == 0 {
		kind = 0 // consume
	}
	call := calls[kind]
	own := strings.NewReplacer("AG", fmt.Sprintf("a%d", seed)) // names that no other connection uses
	body := own.Replace(d.oneOf(call.bodies[d.IntN(len(call.bodies))], oddBodies))
	method, target, fields := http.MethodPost, call.targets[d.IntN(len(call.targets))], ""
	switch {
	case d.checks:
		method, target = checkMethods[d.IntN(len(checkMethods))], checkTargets[d.IntN(len(checkTargets))]
		fields = d.oneOf(checkFields[d.IntN(len(checkFields))], oddCheckFields)
		if method != http.MethodPost {
			body = ""
		}
	case d.IntN(8) == 0: // for the general path, after which the connection returns
		method, target, body = http.MethodGet, "/v1/whoami", ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s %s\r\n", d.oneOf(method, oddMethods), d.oneOf(target, oddTargets), d.oneOf("HTTP/1.1", oddVersions))
	b.WriteString(d.oneOf("Host: 127.0.0.1:8080\r\n", oddHosts))
	for _, field := range usualFields[:d.IntN(len(usualFields)+1)] {
		b.WriteString(field)
	}
	if d.keyed {
		b.WriteString(d.oneOf("Authorization: Bearer "+testKey+"\r\n", oddKeys))
	}
	b.WriteString(fields + d.oneOf("", oddFields))
	if body != "" {
		b.WriteString(d.oneOf("Content-Type: application/json\r\n", oddTypes))
		length := len(body)
		if d.IntN(60) == 0 {
			length = max(0, length+d.IntN(7)-3) // and the rest belongs to another request
		}
		fmt.Fprintf(&b, "Content-Length: %d\r\n", length)
	}
	return own.Replace(b.String()) + "\r\n" + body
}

// spent sums up the changes of the backend: tokens, holds and usage events.
func (d *double) spent() (n int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n = int64(len(d.holds)) + int64(len(d.events))
	for _, tokens := range d.consumed {
		n += tokens
	}
	return n
}
