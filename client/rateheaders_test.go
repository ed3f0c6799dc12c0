package client

import (
	"encoding/json"
	"net/http"
	"os"
	"testing"
)

func TestHeadersAreThoseOfTheOtherSDKs(t *testing.T) {
	var vectors struct {
		Headers []struct {
			Answer       Decision
			State, Quota string
		}
	}
	data, err := os.ReadFile("../sdk/vectors.json")
	if err == nil {
		err = json.Unmarshal(data, &vectors)
	}
	if err != nil || len(vectors.Headers) == 0 {
		t.Fatal("no cases:", err)
	}
	for _, c := range vectors.Headers {
		h := http.Header{}
		setRateHeaders(h, &c.Answer)
		if h.Get("RateLimit") != c.State || h.Get("RateLimit-Policy") != c.Quota {
			t.Errorf("got %v\nwant %s and %s", h, c.State, c.Quota)
		}
	}
}
