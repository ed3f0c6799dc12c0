package api_test

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
)

// kvStep is a request, with the status and the parts of the headers and the body that its response must have.
type kvStep struct {
	line, body string
	headers    []string
	status     int
	has        []string
}

func (b *bench) play(steps []kvStep) {
	b.t.Helper()
	for _, s := range steps {
		res, body := b.do(s.line, s.body, s.headers...)
		var all strings.Builder
		_ = res.Header.Write(&all)
		all.WriteString(body)
		for _, want := range s.has {
			if !strings.Contains(all.String(), want) {
				b.t.Errorf("%s %q: the response lacks %s:\n%.600s", s.line, s.headers, want, all.String())
			}
		}
		if res.StatusCode != s.status {
			b.t.Errorf("%s %q: status %d, want %d: %.300s", s.line, s.headers, res.StatusCode, s.status, body)
		}
	}
}

func some(texts ...string) []string { return texts }

func TestEveryResponseOfTheStoreHasAPosition(t *testing.T) {
	at := some("Clawd-Position: run.1")
	newBench(t, api.Options{}).play([]kvStep{
		{"PUT /v1/kv/k", "1", nil, 201, at},
		{"GET /v1/kv/k", "", some("Clawd-After: run.1"), 200, at},
		{"GET /v1/kv/k", "", some(`If-None-Match: "v1"`), 304, at},
		{"GET /v1/kv/absent", "", nil, 404, at},
		{"PUT /v1/kv/k", "2", some("If-None-Match: *"), 412, at},
		{"POST /v1/kv/k/increment", "", nil, 409, at},
		{"GET /v1/kv", "", nil, 200, at},
		{"PUT /v1/kv/k", "3", some("Clawd-After: run.1,ahead.1"), 503, some(`"field":"Clawd-After"`)},
		{"PUT /v1/kv/k", "4", some("Clawd-After: nonsense"), 400, some(`"field":"Clawd-After"`)},
		{"GET /v1/kv/k", "", nil, 200, some(`"v1"`)},
	})
}

func TestAWriteWaitsForItsReplicas(t *testing.T) {
	field, once := `"field":"replicas"`, some("Idempotency-Key: a")
	newBench(t, api.Options{}).play([]kvStep{
		{"PUT /v1/kv/k?replicas=5", "1", nil, 400, some(field, "4 members")},
		{"PUT /v1/kv/k?replicas=0", "1", nil, 400, some(field)},
		{"PUT /v1/kv/k?replicas=most", "1", nil, 400, some(field)},
		{"PUT /v1/kv/k?replicas=all", "1", nil, 503, some(field, "3 members are alive")},
		{"GET /v1/kv/k", "", nil, 404, nil},
		{"GET /v1/kv/k?replicas=2", "", nil, 400, some(field)},
		{"PUT /v1/kv/k?replicas=2&ttl_seconds=9", "1", nil, 201, some(`Etag: "v1"`, "Clawd-Position: run.1")},
		{"PUT /v1/kv/k?replicas=majority", "2", nil, 504, some(field, "in effect", "2 node", "Clawd-Position: run.2")},
		{"DELETE /v1/kv/absent?replicas=2", "", nil, 404, nil},
		{"DELETE /v1/kv/absent?replicas=3", "", nil, 504, nil},
		{"POST /v1/kv/n/increment?replicas=3", "", once, 504, nil},
		{"POST /v1/kv/n/increment?replicas=3", "", once, 504, nil}, // a stored response waits, too
		{"POST /v1/kv/n/increment?replicas=2", "", nil, 200, some(`"value":2`)},
	})
}

func TestWritesToTheStoreHonourTheIdempotencyKey(t *testing.T) {
	key := func(name string) []string { return some("Idempotency-Key: " + name) }
	again := "Idempotent-Replayed: true"
	large := `{"operations":[{"op":"increment","key":"n"},{"op":"get","key":"large"}]}`
	b := newBench(t, api.Options{})
	b.play([]kvStep{
		{"POST /v1/kv/n/increment", `{"by":5}`, key("a"), 200, some(`"value":5`)},
		{"POST /v1/kv/n/increment", `{"by":5}`, key("a"), 200, some(`"value":5`, again, "Clawd-Position")},
		{"POST /v1/kv/n/increment", `{"by":6}`, key("a"), 422, nil},
		{"PUT /v1/kv/large", strings.Repeat("1", 70_000), nil, 201, nil},
		{"POST /v1/kv", large, key("b"), 200, some(`"counter":6`)},
		{"POST /v1/kv", large, key("b"), 409, some("has taken effect", again)},
		{"GET /v1/kv/n", "", nil, 200, some(`"value":6`)},
		{"PUT /v1/kv/k", "\xff\xfea\x00", append(key("c"), "If-None-Match: *", "Content-Type: a/b"), 201, some(`Etag: "v2"`)},
		{"PUT /v1/kv/k", "\xff\xfea\x00", append(key("c"), "If-None-Match: *", "Content-Type: a/b"), 201, some(`Etag: "v2"`, again)},
	})
	if got := string(b.backend.keys["k"].Value); got != "\xff\xfea\x00" {
		t.Errorf("a value that looks like UTF-16 was stored as %q", got)
	}
}

func TestSetsExpiryAndPrefixes(t *testing.T) {
	set := wire.ContentTypeSet
	newBench(t, api.Options{Now: func() time.Time { return time.Unix(1_800_000_000, 0) }}).play([]kvStep{
		{"POST /v1/kv/s/add", `{"members":["b","<a>","b"]}`, nil, 200, some(`"changed":2`)},
		{"POST /v1/kv/s/remove", `{"members":["c"]}`, nil, 200, some(`"changed":0`)},
		{"POST /v1/kv/s/add", `{}`, nil, 400, some(`"field":"members"`)},
		{"POST /v1/kv/s/remove", `{"members":[],"ttl_seconds":1}`, nil, 400, some(`"field":"ttl_seconds"`)},
		{"GET /v1/kv/s", "", nil, 200, some(`["b","<a>"]`, set, `Etag: W/"`)},
		{"GET /v1/kv", "", nil, 200, some(`"kind":"register","content_type":"` + set + `"}`)},
		{"GET /v1/kv?values=1", "", nil, 200, some(`"value":"[\"b\",\"<a>\"]"`)},
		{"PUT /v1/kv/fake", "[]", some("Content-Type: " + set), 400, some(`"field":"Content-Type"`)},
		{"POST /v1/kv/sn/increment", "", nil, 200, nil},
		{"POST /v1/kv/sn/expire", `{"ttl_seconds":60}`, nil, 204, nil},
		{"GET /v1/kv/sn", "", nil, 200, some("Expires: Fri, 15 Jan 2027 08:01:00 GMT")},
		{"POST /v1/kv/sn/expire", `{}`, nil, 400, some(`"field":"ttl_seconds"`)},
		{"POST /v1/kv/sn/persist", "", nil, 204, nil},
		{"GET /v1/kv?prefix=sn", "", nil, 200, some(`"kind":"counter","counter":1}`)},
		{"POST /v1/kv/absent/persist", "", nil, 404, nil},
		{"DELETE /v1/kv", "", nil, 400, some(`"field":"prefix"`)},
		{"DELETE /v1/kv?prefix=", "", nil, 400, some(`"field":"prefix"`)},
		{"DELETE /v1/kv?prefix=s", "", nil, 200, some(`{"deleted":2,"more":false}`)},
	})
}

func TestTheLargestValueFitsInABatchInItsLargestEncoding(t *testing.T) {
	body := `{"operations":[{"op":"put","key":"k","value":"` + strings.Repeat(`\u0000`, wire.MaxValueBytes) + `"}]}`
	newBench(t, api.Options{}).play([]kvStep{{"POST /v1/kv", body, nil, 200, some(`"status":201`)}})
}
