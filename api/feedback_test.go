package api_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api"
)

// hanging is a response whose connection is slow to interrupt reads.
type hanging struct {
	http.ResponseWriter
	entered, release chan struct{}
}

func (h hanging) SetReadDeadline(t time.Time) error {
	if t.Before(time.Unix(2, 0)) {
		close(h.entered)
		<-h.release
	}
	return nil
}

// The goroutine that interrupts reads when the node stops must not outlive the request, because the writer then belongs
// to another one.
func TestAFeedbackStreamEndsWithItsWatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stopping := make(chan struct{})
		handler, err := api.NewPublic(api.Options{Public: newDouble(), Stopping: stopping})
		if err != nil {
			t.Fatal(err)
		}
		body, lines := io.Pipe()
		r := httptest.NewRequest(http.MethodPost, "/v1/feedback", body)
		r.Header.Set("Content-Type", "application/x-ndjson")
		w := hanging{httptest.NewRecorder(), make(chan struct{}), make(chan struct{})}
		answered := make(chan struct{})
		go func() {
			defer close(answered)
			handler.ServeHTTP(w, r)
		}()
		synctest.Wait() // for a line
		close(stopping)
		<-w.entered
		_ = lines.Close()
		synctest.Wait()
		select {
		case <-answered:
			t.Error("the request was over while its connection was still being changed")
		default:
		}
		close(w.release)
		<-answered
	})
}
