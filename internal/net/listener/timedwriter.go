package listener

import (
	"bufio"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// timedWriter starts the deadline for sending with the first byte of the response, so that the time
// in which a handler computes does not count. A deadline that the handler has set stays.
type timedWriter struct {
	http.ResponseWriter
	limit       time.Duration
	hasDeadline atomic.Bool
}

func (w *timedWriter) begin() {
	if !w.hasDeadline.Load() {
		_ = w.SetWriteDeadline(time.Now().Add(w.limit)) // only the writers of tests have no deadlines
	}
}

func (w *timedWriter) WriteHeader(status int) {
	w.begin()
	w.ResponseWriter.WriteHeader(status)
}

func (w *timedWriter) Write(b []byte) (int, error) {
	w.begin()
	return w.ResponseWriter.Write(b)
}

// SetWriteDeadline is for http.ResponseController.
func (w *timedWriter) SetWriteDeadline(t time.Time) error {
	w.hasDeadline.Store(true)
	return http.NewResponseController(w.ResponseWriter).SetWriteDeadline(t)
}

// FlushError is for http.ResponseController.
func (w *timedWriter) FlushError() error {
	w.begin()
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Flush implements http.Flusher.
func (w *timedWriter) Flush() { _ = w.FlushError() }

// Hijack implements http.Hijacker. The new owner of the connection sets its deadlines.
func (w *timedWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.hasDeadline.Store(true)
	}
	return conn, buffered, err
}

// Unwrap is for http.ResponseController.
func (w *timedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
