package api_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
)

func peerBench(t *testing.T) *bench {
	t.Helper()
	b := &bench{contract: loadContract(t), t: t, backend: newDouble()}
	var err error
	if b.handler, err = api.NewPeer(api.Options{Peer: b.backend}); err != nil {
		t.Fatal(err)
	}
	return b
}

// Bodies pass through as bytes, and a response has the encoding of its request.
func TestPeerMessages(t *testing.T) {
	b := peerBench(t)
	binary := "Content-Type: " + wire.ContentTypeMerge
	for _, x := range []struct {
		line    string
		body    string
		header  string
		enc     api.Encoding
		answers string
	}{
		{"POST /v1/merge", "\x01\x00\xffpage", binary, api.Binary, wire.ContentTypeMerge},
		{"POST /v1/merge", "page", "Content-Type: application/x-clawd-merge", api.Binary, wire.ContentTypeMerge},
		{"POST /v1/merge", `{"entries":[]}`, "Content-Type: application/json", api.JSON, wire.ContentTypeJSON},
		{"POST /v1/pull", "vv", binary, api.Binary, wire.ContentTypeMerge},
		{"POST /v1/pull", "{}", "Content-Type: application/json", api.JSON, wire.ContentTypeJSON},
		{"GET /v1/digest", "", "Accept: application/json", api.JSON, wire.ContentTypeJSON},
		{"GET /v1/digest", "", "Accept: */*", api.Binary, wire.ContentTypeMerge},
		{"GET /v1/snapshot", "", "Accept: text/html, application/x-clawd-merge;v=1, application/json", api.Binary, wire.ContentTypeMerge},
		{"GET /v1/snapshot", "", "Accept: text/html, application/json;q=0.5", api.JSON, wire.ContentTypeJSON},
	} {
		b.backend.merged = api.PeerRequest{}
		res, answer := b.do(x.line, x.body, x.header)
		got := b.backend.merged
		if res.StatusCode != 200 || got.Encoding != x.enc || string(got.Body) != x.body || got.Peer != "" {
			t.Errorf("%s %s: %d %s, the backend got %+v", x.line, x.header, res.StatusCode, answer, got)
		}
		if res.Header.Get("Content-Type") != x.answers {
			t.Errorf("%s %s answered in %s, want %s", x.line, x.header, res.Header.Get("Content-Type"), x.answers)
		}
	}
}

func TestPeerRefusals(t *testing.T) {
	b := peerBench(t)
	for _, x := range []bad{
		{"POST /v1/merge", "", []string{"Content-Type: " + wire.ContentTypeMerge}, 400, "body"},
		{"POST /v1/merge", "x", []string{"Content-Type: "}, 415, "Content-Type"},
		{"POST /v1/merge", "x", []string{"Content-Type: application/x-clawd-merge;v=2"}, 415, "Content-Type"},
		{"POST /v1/pull", "x", []string{"Content-Type: text/plain"}, 415, "Content-Type"},
		{"POST /v1/pull", strings.Repeat("x", 4<<20+1), []string{"Content-Type: " + wire.ContentTypeMerge}, 413, "body"},
		{"POST /v1/merge?x=1", "x", nil, 400, "x"},
		{"GET /v1/digest?shard=1", "", nil, 400, "shard"},
		{"GET /v1/pulse?after=-1", "", nil, 400, "after"},
		{"GET /v1/pulse?since=1", "", nil, 400, "since"},
		{"GET /v1/merge", "", nil, 405, ""},
		{"POST /v1/agents/x/consume", "", nil, 404, ""},
	} {
		res, answer := b.do(x.line, x.body, x.headers...)
		if p := problem(t, res, answer); p.Status != x.status || p.Field != x.field {
			t.Errorf("%s %v: %d about %q, want %d about %q", x.line, x.headers, p.Status, p.Field, x.status, x.field)
		}
	}
	if b.backend.calls != 0 {
		t.Errorf("%d refused messages reached the backend", b.backend.calls)
	}
	for err, status := range map[error]int{
		api.Invalid("body", "fails its checksum"): 400, api.ErrForbidden: 403, api.ErrTooLarge: 413,
		api.ErrThrottled: 429, api.ErrUnavailable: 503, api.ErrGap: 409, errors.New("secret"): 500,
	} {
		b.backend.fail = fmt.Errorf("page 7: %w", err)
		res, answer := b.do("POST /v1/merge", "x", "Content-Type: "+wire.ContentTypeMerge)
		if p := problem(t, res, answer); p.Status != status {
			t.Errorf("%v became %d, want %d", err, p.Status, status)
		}
	}
}

// A peer returns its activity samples.
func TestAPeerReturnsItsActivitySamples(t *testing.T) {
	b := peerBench(t)
	for target, want := range map[string]int{"GET /v1/pulse": 3, "GET /v1/pulse?after=2": 1, "GET /v1/pulse?after=9": 0} {
		res, answer := b.do(target, "")
		var got wire.PeerPulses
		if err := json.Unmarshal([]byte(answer), &got); err != nil || res.StatusCode != 200 || len(got.Pulses) != want || got.NowMS == 0 {
			t.Errorf("%s: %d, %v, %+v", target, res.StatusCode, err, got)
		}
	}
}

func TestPeerGap(t *testing.T) {
	b := peerBench(t)
	b.backend.gap = []byte("have 5")
	res, answer := b.do("POST /v1/merge", "page", "Content-Type: "+wire.ContentTypeMerge)
	if res.StatusCode != 409 || answer != "have 5" || res.Header.Get("Content-Type") != wire.ContentTypeMerge {
		t.Errorf("a gap answered %d %s %q", res.StatusCode, res.Header.Get("Content-Type"), answer)
	}
}

// The handler passes on the identity that the listener has verified, and requires nothing else.
func TestPeerName(t *testing.T) {
	b := peerBench(t)
	for _, want := range []string{"", "node-1"} {
		req := httptest.NewRequest(http.MethodPost, "/v1/merge", bytes.NewReader([]byte("page")))
		req.Header.Set("Content-Type", wire.ContentTypeMerge)
		if want != "" {
			req = req.WithContext(api.WithPeer(req.Context(), want))
		}
		b.handler.ServeHTTP(httptest.NewRecorder(), req)
		if got := b.backend.merged.Peer; got != want {
			t.Errorf("peer is %q, want %q", got, want)
		}
	}
}
