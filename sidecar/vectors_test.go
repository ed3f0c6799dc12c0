package sidecar

import (
	"encoding/json"
	"net/http"
	"os"
	"testing"

	"github.com/openclaw/clawd/rating"
)

// The SDKs and the proxy read the same answers alike.
func TestVectors(t *testing.T) {
	data, err := os.ReadFile("../sdk/vectors.json")
	if err != nil {
		t.Fatal(err)
	}
	var vectors struct {
		Usage []struct {
			Answer                    json.RawMessage
			Input                     *uint64
			Output, Cached, Reasoning uint64
		}
		Generated []struct {
			Chunk json.RawMessage
			Bytes int
		} `json:"generated_bytes"`
		Paths []struct {
			Call string
			Of   []string
		}
		Estimates []struct {
			Request json.RawMessage
			Tokens  uint64
		}
	}
	if err := json.Unmarshal(data, &vectors); err != nil {
		t.Fatal(err)
	}
	if len(vectors.Usage) == 0 || len(vectors.Generated) == 0 || len(vectors.Paths) == 0 || len(vectors.Estimates) == 0 {
		t.Fatal("no vectors")
	}
	for _, c := range vectors.Usage {
		a := parseAnswer(c.Answer)
		got, ok := a.usage, a.stated
		got.Classes = rating.Classes{} // see TestClassesOfUsage
		if ok != (c.Input != nil) {
			t.Errorf("%s: states usage: %v", c.Answer, ok)
			continue
		}
		if want := (rating.Usage{InputTokens: deref(c.Input), OutputTokens: c.Output, CachedInputTokens: c.Cached, ReasoningTokens: c.Reasoning}); ok && got != want {
			t.Errorf("%s: got %+v, want %+v", c.Answer, got, want)
		}
	}
	for _, c := range vectors.Paths {
		want := map[string]kind{"free": forwarded, "metered": generates, "refused": refused}
		for _, path := range c.Of {
			if got := kindOf(http.MethodPost, path); got != want[c.Call] {
				t.Errorf("%s: got kind %d, want %s", path, got, c.Call)
			}
		}
	}
	for _, c := range vectors.Estimates {
		r := parseModelRequest(c.Request, 512)
		if got := tokensIn(r.text) + r.output; got != c.Tokens {
			t.Errorf("%s: got %d tokens, want %d", c.Request, got, c.Tokens)
		}
	}
	for _, c := range vectors.Generated {
		a := parseAnswer(c.Chunk)
		if got := a.generated; got != c.Bytes {
			t.Errorf("%s: got %d bytes, want %d", c.Chunk, got, c.Bytes)
		}
	}
}

func deref(n *uint64) uint64 {
	if n == nil {
		return 0
	}
	return *n
}
