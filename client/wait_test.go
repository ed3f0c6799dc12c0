package client

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// waitingCalls are the ways to wait at a node.
var waitingCalls = map[string]func(*testing.T, *Client) error{
	"consume": func(t *testing.T, c *Client) error {
		_, err := c.Agents.ConsumeWithin(t.Context(), "a", 40*time.Second, ConsumeRequest{})
		return err
	},
	"hold": func(t *testing.T, c *Client) error {
		_, err := c.Holds.CreateWithin(t.Context(), "a", 40*time.Second, HoldRequest{})
		return err
	},
	"turn": func(t *testing.T, c *Client) error {
		_, err := c.Pools.Turn(t.Context(), "a", &wire.Turn{Wait: 40 * time.Second})
		return err
	},
}

// waitAtTwoNodes makes a call that node a grants after 30 seconds, unless it pauses before. Node b
// grants it at once. The result has the attempts.
func waitAtTwoNodes(t *testing.T, wait func(*testing.T, *Client) error, pauseAfter time.Duration) (attempts []*http.Request) {
	t.Helper()
	pause := time.Now().Add(pauseAfter)
	c := network(func(r *http.Request) (*http.Response, error) {
		var delay time.Duration
		if r.URL.Query().Has("wait_ms") {
			attempts = append(attempts, r)
			delay = 30 * time.Second
		}
		if time.Now().Add(delay).After(pause) {
			delay = time.Hour
		}
		if r.URL.Host == "a" && !sleep(r.Context(), delay) {
			return nil, r.Context().Err()
		}
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"allowed":true}`))}, nil
	}).client(t, "http://a,http://b")
	if err := wait(t, c); err != nil {
		t.Error(err)
	}
	if err := c.Close(t.Context()); err != nil {
		t.Error(err)
	}
	return attempts
}

func TestAWaitingCallLeavesAPausedNode(t *testing.T) {
	for name, wait := range waitingCalls {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			attempts := waitAtTwoNodes(t, wait, 10*time.Second)
			took := time.Since(began)
			if len(attempts) != 2 || took > 13*time.Second {
				t.Fatalf("%s: %d attempts took %v", name, len(attempts), took)
			}
			if rest := fmt.Sprint((40*time.Second - took).Milliseconds()); attempts[1].URL.Query().Get("wait_ms") != rest {
				t.Errorf("%s: the second attempt is %s, want a wait of %s", name, attempts[1].URL, rest)
			}
			key := attempts[0].Header.Get("Idempotency-Key")
			if name != "turn" && (key == "" || key != attempts[1].Header.Get("Idempotency-Key")) {
				t.Errorf("%s: the attempts do not share a key", name)
			}
		})
	}
}

func TestAWaitingCallKeepsItsPlaceAtAHealthyNode(t *testing.T) {
	for name, wait := range waitingCalls {
		synctest.Test(t, func(t *testing.T) {
			if attempts := waitAtTwoNodes(t, wait, time.Hour); len(attempts) != 1 {
				t.Errorf("%s: %d attempts", name, len(attempts))
			}
		})
	}
}
