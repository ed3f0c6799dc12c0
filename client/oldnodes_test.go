package client

import (
	"net/http"
	"strings"
	"testing"
)

func TestANodeWithoutModelRequestsStillGetsLeases(t *testing.T) {
	f := &fakeNode{t: t}
	granted := reply(http.StatusCreated, `{"id":"h","allowed":true}`)
	f.then(reply(http.StatusBadRequest, `{"status":400,"detail":"model_requests is not a known field"}`, "Content-Type: application/problem+json"))
	c := f.then(granted).then(granted).client(Options{})
	for range 2 {
		if d, err := c.Holds.Create(t.Context(), "c", HoldRequest{Call: &ModelCall{Model: "m"}, ModelRequests: 1}); !d.Allowed {
			t.Fatalf("the hold is not granted: %v", err)
		}
	}
	for i, r := range f.asked {
		if !strings.Contains(r.body, `"lease":true`) || strings.Contains(r.body, "model_requests") != (i == 0) {
			t.Errorf("request %d has the body %s", i, r.body)
		}
	}
}
