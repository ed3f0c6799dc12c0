package client_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
)

// answerLoser delivers each request. It loses the answers to reservations while it has an error.
type answerLoser struct {
	lose atomic.Pointer[func() error]
}

func (l *answerLoser) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Close = true
	resp, err := http.DefaultTransport.RoundTrip(r)
	lose := l.lose.Load()
	isSearch := r.Header.Get("Clawd-Replay-Only") != ""
	if err != nil || lose == nil || isSearch || !strings.HasSuffix(r.URL.Path, "/reservations") {
		return resp, err
	}
	return nil, errors.Join((*lose)(), resp.Body.Close())
}

func TestAReservationWhoseAnswerIsLostIsCancelled(t *testing.T) {
	direct, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	var loser answerLoser
	c, err := client.New(direct.BaseURL(), client.Options{HTTPClient: &http.Client{Transport: &loser}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close(context.Background()) }()
	for agent, lose := range map[string]func(cancel func()) error{
		"broken-connection": func(func()) error { return errors.New("the connection broke") },
		"ended-context": func(cancel func()) error {
			cancel()
			return context.Canceled
		},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		loser.lose.Store(new(func() error { return lose(cancel) }))
		if _, err := c.Holds.Create(ctx, agent, client.HoldRequest{Tokens: new(int64(900))}); err == nil {
			t.Fatalf("%s: the answer has arrived", agent)
		}
		eventually(t, "the reservation is cancelled", func() bool {
			a, err := direct.Agents.Get(t.Context(), agent)
			return err == nil && a.Refunded == 900
		})
		cancel()
	}
}
