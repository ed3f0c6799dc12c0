package peering

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
)

func TestSignedCalls(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	clock := func() time.Time { return now }
	secret := bytes.Repeat([]byte{7}, 32)
	a, b := NewAuth(secret, clock), NewAuth(secret, clock)
	a.Self, b.Self = 42, 43
	request := func(change func(*http.Request)) *http.Request {
		r, err := http.NewRequest(http.MethodPost, "http://b/v1/merge?x=1", strings.NewReader("rows"))
		if err != nil {
			t.Fatal(err)
		}
		a.Sign(r, 43, []byte("rows"))
		if change != nil {
			change(r)
		}
		return r
	}
	good := request(nil)
	if node, err := b.Check(good); err != nil || node != 42 {
		t.Errorf("%v %v", node, err)
	}
	if _, err := b.Check(good); err == nil {
		t.Error("a replay passes")
	}
	for why, change := range map[string]func(*http.Request){
		"no signature":   func(r *http.Request) { r.Header.Del(FieldMAC) },
		"another node":   func(r *http.Request) { r.Header.Set(FieldNode, crdt.NodeID(43).String()) },
		"to another":     func(r *http.Request) { r.Header.Set(FieldTo, crdt.NodeID(44).String()) },
		"another time":   func(r *http.Request) { r.Header.Set(FieldTime, "1700000001000") },
		"another nonce":  func(r *http.Request) { r.Header.Set(FieldNonce, "00") },
		"another body":   func(r *http.Request) { r.Header.Set(FieldBody, "00") },
		"another method": func(r *http.Request) { r.Method = http.MethodGet },
		"another target": func(r *http.Request) { r.URL.Path = "/v1/pull" },
	} {
		if _, err := b.Check(request(change)); err == nil {
			t.Errorf("%s passes", why)
		}
	}
	late := request(nil)
	early := request(nil)
	now = now.Add(MacAge + time.Second)
	if _, err := b.Check(late); err == nil {
		t.Error("an old call passes")
	}
	now = now.Add(-2*MacAge - 2*time.Second)
	if _, err := b.Check(early); err == nil {
		t.Error("a call from the future passes")
	}
	third := NewAuth(secret, clock)
	third.Self = 44
	if _, err := third.Check(request(nil)); err == nil {
		t.Error("a call to another node passes")
	}
	other := NewAuth(bytes.Repeat([]byte{8}, 32), clock)
	other.Self = 43
	if _, err := other.Check(request(nil)); err == nil {
		t.Error("another secret passes")
	}
}

func TestARefusalAdvisesASharedSecretOnlyIfTheSecretsDiffer(t *testing.T) {
	const advice = "--peer-secret-file"
	refusal := func(secret string, skew time.Duration) string {
		server := NewAuth([]byte("ours"), time.Now)
		server.Generated = true
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/merge", http.NoBody)
		NewAuth([]byte(secret), func() time.Time { return time.Now().Add(skew) }).Sign(request, server.Self, nil)
		answer := httptest.NewRecorder()
		server.Require(http.NotFoundHandler()).ServeHTTP(answer, request)
		return answer.Body.String()
	}
	if got := refusal("theirs", 0); !strings.Contains(got, advice) {
		t.Errorf("with another secret: %s", got)
	}
	if got := refusal("ours", time.Hour); strings.Contains(got, advice) || !strings.Contains(got, "clock") {
		t.Errorf("with a wrong clock: %s", got)
	}
}

// A replay is rejected for as long as its timestamp would be accepted.
func TestAReplayIsKnownAsLongAsItIsYoung(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	a := NewAuth(bytes.Repeat([]byte{7}, 32), func() time.Time { return now })
	for offset := time.Duration(0); offset <= 3*MacAge; offset += MacAge / 3 {
		r, err := http.NewRequest(http.MethodGet, "http://b/v1/digest", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		a.Sign(r, 0, nil)
		if _, err := a.Check(r); err != nil {
			t.Fatal(err)
		}
		signed := now
		for now.Sub(signed) <= MacAge {
			if _, err := a.Check(r); err == nil {
				t.Fatalf("a replay after %v passes", now.Sub(signed))
			}
			now = now.Add(MacAge / 7)
		}
	}
}
