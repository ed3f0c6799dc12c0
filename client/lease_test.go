package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

// lockNode grants and renews a lock until a time. Afterwards it answers with a status.
type lockNode struct {
	until  time.Time
	status int
}

func (n lockNode) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	if time.Now().After(n.until) {
		w.WriteHeader(n.status)
	} else {
		fmt.Fprint(w, `{"allowed":true,"id":"h","state":"open","limits":[{"unit":"concurrency","mode":"strict","limit":1}]}`)
	}
	return w.Result(), nil
}

func TestALockIsRenewedAndItsLossIsToldBeforeItExpires(t *testing.T) {
	for status, want := range map[int]time.Duration{http.StatusConflict: 6 * time.Second, http.StatusBadGateway: 24 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			node := lockNode{time.Now().Add(time.Hour), status}
			c, err := New("http://127.0.0.1", Options{HTTPClient: &http.Client{Transport: node}})
			if err != nil {
				t.Fatal(err)
			}
			var told time.Duration
			err = Lock(t.Context(), c, "a", LockOptions{}, func(held context.Context) error {
				<-held.Done()
				told = time.Since(node.until)
				return nil
			})
			if !errors.Is(err, ErrLockLost) || told != want {
				t.Errorf("status %d: %v after %s, want ErrLockLost after %s", status, err, told, want)
			}
		})
	}
}
