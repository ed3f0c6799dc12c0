package api_test

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
)

// TestRealServer: what only a real connection shows.
func TestRealServer(t *testing.T) {
	b := newBench(t, api.Options{})
	srv := httptest.NewServer(b.handler)
	defer srv.Close()

	send := func(raw string, halfClose bool) (*http.Response, string) {
		t.Helper()
		conn, err := net.Dial("tcp", srv.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := io.WriteString(conn, raw); err != nil {
			t.Fatal(err)
		}
		if halfClose {
			_ = conn.(*net.TCPConn).CloseWrite()
		}
		method, _, _ := strings.Cut(raw, " ")
		res, err := http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: method})
		if err != nil {
			t.Fatalf("%q: %v", raw, err)
		}
		body, err := io.ReadAll(res.Body)
		if err != nil {
			t.Fatalf("%q: %v", raw, err)
		}
		return res, string(body)
	}
	post := "POST /v1/agents/x/consume HTTP/1.1\r\nHost: h\r\nContent-Type: application/json\r\n"

	// An incomplete body.
	res, answer := send(post+"Content-Length: 100\r\n\r\n{\"tokens\":1}", true)
	if p := problem(t, res, answer); p.Status != 400 || p.Field != "body" {
		t.Errorf("a half-sent request got %s", answer)
	}
	// An announced body beyond the limit is refused before it is sent.
	res, answer = send(post+"Content-Length: 100000000000\r\n\r\n", false)
	if p := problem(t, res, answer); p.Status != 413 || !res.Close {
		t.Errorf("an announced 100 GB got %d, close=%v: %s", p.Status, res.Close, answer)
	}
	// An unannounced one, while it is sent.
	res, answer = send(post+"Transfer-Encoding: chunked\r\n\r\n8000\r\n"+strings.Repeat(" ", 0x8000)+"\r\n", false)
	if p := problem(t, res, answer); p.Status != 413 {
		t.Errorf("an endless body got %s", answer)
	}
	// Chunked is fine otherwise.
	if res, answer = send(post+"Transfer-Encoding: chunked\r\nConnection: close\r\n\r\nc\r\n{\"tokens\":2}\r\n0\r\n\r\n", false); res.StatusCode != 200 {
		t.Errorf("a chunked body got %d %s", res.StatusCode, answer)
	}
	// HEAD has the headers of a GET and no body.
	res, answer = send("HEAD /v1/agents/x HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n", false)
	if res.StatusCode != 200 || answer != "" || res.ContentLength <= 0 {
		t.Errorf("HEAD got %d, length %d, %q", res.StatusCode, res.ContentLength, answer)
	}
	// Names with odd bytes on the request line.
	for path, status := range map[string]int{"/v1/agents/%zz/consume": 400, "/v1/agents/%/consume": 400, "/v1/agents/a%2Fb/consume": 200, "/v1/agents/\xff/consume": 400} {
		if res, answer = send("POST "+path+" HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: 0\r\n\r\n", false); res.StatusCode != status {
			t.Errorf("%s got %d %s, want %d", path, res.StatusCode, answer, status)
		}
	}
	srv.Close() // waits for the handlers
	if n := b.backend.consumed["x"]; n != 2 {
		t.Errorf("%d tokens were consumed, want the 2 of the one good request", n)
	}
}

// A response that fails midway never looks complete.
func TestPeerCut(t *testing.T) {
	b := peerBench(t)
	b.backend.answer = func(w io.Writer) error {
		_, err := io.WriteString(w, "half an ans")
		return errors.Join(err, errors.New("disk on fire"))
	}
	srv := httptest.NewServer(b.handler)
	res, err := http.Post(srv.URL+"/v1/pull", wire.ContentTypeMerge, strings.NewReader("vv"))
	if err == nil {
		_, err = io.ReadAll(res.Body)
		_ = res.Body.Close()
	}
	if err == nil {
		t.Error("a failed answer was read without an error")
	}
	srv.Close() // waits for the handler
	b.backend.answer = func(io.Writer) error { return errors.New("disk on fire") }
	res, answer := b.do("GET /v1/snapshot", "")
	if p := problem(t, res, answer); p.Status != 500 || strings.Contains(answer, "fire") {
		t.Errorf("failing before the first byte answered %s", answer)
	}
	b.backend.answer = func(io.Writer) error { return nil }
	if res, answer = b.do("GET /v1/snapshot", ""); res.StatusCode != 200 || answer != "" || res.Header.Get("Content-Type") != wire.ContentTypeMerge {
		t.Errorf("an empty answer is %d %s", res.StatusCode, res.Header.Get("Content-Type"))
	}
}
