package api

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// The scanner and encoding/json accept the same bodies with the same result, except for null.

var consumeSeeds = []string{
	"", "{}", `{"tokens":1}`, `{"tokens":null,"policy":null}`, `{"tokens":9007199254}`, `{"tokens":9007199255}`, `{"tokens":-1}`,
	`{"tokens":1.0}`, `{"tokens":1e2}`, ` {"tokens" : 5 , "policy" : {"capacity":1,"refill_rate":0.5,"interval_seconds":1e1}} `,
	`{"policy":{"capacity":1,"refill_rate":1,"interval_seconds":1},"tokens":3}`, `{"\u0074okens":2}`, `{"tokens":2,"tokens":3}`,
	`{"amounts":{"tokens":0,"requests":2,"money":"0.0125"},"session":"s/1"}`, `{"amounts":{"money":1.5,"tokens":null}}`,
	`{"amounts":{"money":"-1"}}`, `{"amounts":{"money":"1","money":"2"}}`, `{"amounts":{"requests":-1}}`, `{"amounts":{},"amounts":{}}`,
	`{"amounts":{"money":1e3}}`, `{"amounts":{"mony":"1"}}`, `{"amounts":null,"session":null}`, "{\"session\":\"a\x01\"}", `{"amounts":{"money":"1.0000000001"}}`,
	`{"Tokens":2}`, `{"tokens":01}`, `{"tokens":1}}`, `[1]`, `{"policy":{"capacity":0}}`, "{\"\xff\":1}", `{"a":"\ud800"}`,
}

func FuzzScanConsume(f *testing.F) {
	for _, s := range consumeSeeds {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		var got ratelimit.Request
		seen, err := scanConsume(body, &got)
		if err == nil {
			err = complete(&got, seen)
		}
		var want wire.ConsumeRequest
		wantErr := decodeJSON(body, &want)
		if err == nil {
			if wantErr != nil {
				t.Fatalf("took what decodeJSON refuses: %v", wantErr)
			}
			if want := requestOf(want); !reflect.DeepEqual(got, want) {
				t.Fatalf("scanned %+v, decodeJSON %+v", got, want)
			}
			return
		}
		named(t, err)
		if wantErr == nil && !lax(body) && valid(want) {
			t.Fatalf("refused (%v) what decodeJSON takes as %+v", err, want)
		}
	})
}

var batchSeeds = []string{
	`{"checks":[]}`, `{"checks":[{"agent":"a"}]}`, `{"atomic":true,"checks":[{"agent":"a","tokens":2},{"agent":"b/\u00e9","policy":{"capacity":1,"refill_rate":1,"interval_seconds":1}}]}`,
	`{"checks":[{"agent":"a"},]}`, `{"checks":null,"atomic":null}`, `{"checks":[{"agent":"\ud83d\ude00"}]}`, `{"checks":[{"agent":"\ud83d"}]}`,
	`{"checks":[{"agent":null}]}`, `{"checks":[{}]}`, `{"checks":[{"agent":"a","agent":"b"}]}`, `{"checks":[{"agent":"a` + "\x01" + `"}]}`,
}

func FuzzScanBatch(f *testing.F) {
	for _, s := range append(batchSeeds, consumeSeeds...) {
		f.Add([]byte(s))
	}
	for _, check := range []string{
		`"agent":"a","tokens":1`, `"agent":"a","tokens":01`, `"agent":"a","tokens":0`, `"agent":"a","tokens":1.5`, `"agent":"","tokens":1`,
		`"agent":"a","tokens":9999999999999999999`, `"agent":"a","tokens":9007199254`, `"agent":"a\u0041","tokens":1`, `"agent":"a","tokens":1,"agent":"b"`,
	} {
		f.Add([]byte(`{"checks":[{` + check + `},{"agent":"é","tokens":2}]}`))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		checks, mode, err := scanBatch(body, nil)
		atomic := mode.atomic
		var want wire.BatchRequest
		wantErr := decodeJSON(body, &want)
		if err == nil {
			if wantErr != nil {
				t.Fatalf("took what decodeJSON refuses: %v", wantErr)
			}
			var all []ratelimit.Request
			for _, c := range want.Checks {
				q := requestOf(consumeRequest(c))
				q.Agent = c.Agent
				all = append(all, q)
			}
			if atomic != want.Atomic || !reflect.DeepEqual(checks, all) {
				t.Fatalf("scanned %v %+v, decodeJSON %v %+v", atomic, checks, want.Atomic, all)
			}
			return
		}
		named(t, err)
		if wantErr != nil || lax(body) {
			return
		}
		for _, c := range want.Checks {
			if !valid(consumeRequest(c)) {
				return
			}
		}
		t.Fatalf("refused (%v) what decodeJSON takes as %+v", err, want)
	})
}

// named checks that a refusal names a field.
func named(t *testing.T, err error) {
	var field *FieldError
	if !errors.As(err, &field) || field.Field == "" || !errors.Is(err, ErrInvalid) {
		t.Fatalf("%v names no field", err)
	}
}

// requestOf is the reference conversion of a body to a request of the limiter.
func requestOf(body wire.ConsumeRequest) ratelimit.Request {
	q := ratelimit.Request{Tokens: ratelimit.Token, Calls: ratelimit.Token, Session: body.Session}
	if body.Policy != nil {
		q.Inline, _ = inlineLimit(body.Policy)
	}
	if a := body.Amounts; a != nil {
		q.Tokens = 0
		if a.Tokens != nil {
			q.Tokens = *a.Tokens * ratelimit.Token
		}
		if a.Requests != nil {
			q.Calls = *a.Requests * ratelimit.Token
		}
		if a.Money != nil {
			q.Money = int64(*a.Money)
		}
	}
	if body.Tokens != nil {
		q.Tokens = *body.Tokens * ratelimit.Token
	}
	return q
}

func consumeRequest(c wire.BatchCheck) wire.ConsumeRequest {
	return wire.ConsumeRequest{Tokens: c.Tokens, Policy: c.Policy, Amounts: c.Amounts, Session: c.Session}
}

// valid reports whether the values of a body are within their ranges.
func valid(body wire.ConsumeRequest) bool {
	within := func(n *int64, least, most int64) bool { return n == nil || *n >= least && *n <= most }
	if body.Policy != nil {
		if _, err := inlineLimit(body.Policy); err != nil {
			return false
		}
	}
	if a := body.Amounts; a != nil && !(within(a.Tokens, 0, MaxTokens) && within(a.Requests, 0, wire.MaxRequests) && (a.Tokens == nil || body.Tokens == nil)) {
		return false
	}
	return within(body.Tokens, 1, MaxTokens) && (body.Session == "" || checkName("session", body.Session, maxSessionBytes) == nil)
}

// lax reports whether the body has a null for a required object or number, which decodeJSON accepts and the scanner
// rejects.
func lax(body []byte) bool { return bytes.Contains(body, []byte("null")) }

// TestScanAllocates: the usual bodies cost nothing.
func TestScanAllocates(t *testing.T) {
	for body, most := range map[string]float64{
		`{"tokens":5}`: 0,
		`{ "tokens" : 9007199254 , "policy" : null }`:                                 0,
		`{"tokens":5,"policy":{"capacity":10,"refill_rate":1,"interval_seconds":60}}`: 2, // the decimals' texts
	} {
		b := []byte(body)
		if n := testing.AllocsPerRun(100, func() {
			if _, err := scanConsume(b, &ratelimit.Request{}); err != nil {
				t.Fatal(err)
			}
		}); n > most {
			t.Errorf("%s costs %v allocations, want at most %v", body, n, most)
		}
	}
}
