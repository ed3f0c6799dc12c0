package client

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// slowNode answers each request after a delay.
type slowNode time.Duration

func (n slowNode) RoundTrip(r *http.Request) (*http.Response, error) {
	if !sleep(r.Context(), time.Duration(n)) {
		return nil, context.Cause(r.Context())
	}
	return reply(http.StatusOK, `{"allowed":true}`)(r)
}

func TestOnlyASilentNodeIsLeftAfterACallerHasGivenUp(t *testing.T) {
	for name, tc := range map[string]struct {
		node     slowNode
		deadline time.Duration
		want     string
	}{
		"expired before": {slowNode(time.Second / 2), 0, "http://a.test"},
		"short deadline": {slowNode(time.Second / 2), time.Millisecond, "http://a.test"},
		"own cause":      {slowNode(time.Second / 2), time.Hour, "http://a.test"},
		"silent node":    {slowNode(time.Hour), time.Millisecond, "http://b.test"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, err := New("a.test,b.test", Options{HTTPClient: &http.Client{Transport: tc.node}})
			if err != nil {
				t.Fatal(err)
			}
			ctx, leave := context.WithCancelCause(t.Context())
			time.AfterFunc(2*time.Millisecond, func() { leave(errors.New("the customer has left")) })
			ctx, cancel := context.WithTimeout(ctx, tc.deadline)
			defer cancel()
			if _, err := c.Agents.Consume(ctx, "bot", 1); err == nil || c.BaseURL() != "http://a.test" {
				t.Errorf("%s: the next call goes to %s, after the error %v", name, c.BaseURL(), err)
			}
			sleep(t.Context(), probePause)
			synctest.Wait()
			if got := c.BaseURL(); got != tc.want {
				t.Errorf("%s: later calls go to %s, want %s", name, got, tc.want)
			}
		})
	}
}

func TestAReplacedDefaultTransportSeesEachCall(t *testing.T) {
	original := http.DefaultTransport
	defer func() { http.DefaultTransport = original }()
	http.DefaultTransport = slowNode(0)
	c, err := New("127.0.0.1:0", Options{})
	if err != nil {
		t.Fatal(err)
	}
	if d, err := c.Agents.Consume(t.Context(), "bot", 1); !d.Allowed {
		t.Errorf("the transport has not answered: %v", err)
	}
	if c.t.mayShare(t.Context(), "bot") {
		t.Error("calls may share a request")
	}
}
