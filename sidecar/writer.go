package sidecar

import (
	"net/http"
	"time"
)

// patientWriter gives a program a time limit for accepting each part of an answer. No limit runs while the
// proxy waits for the upstream: a model may think for minutes, and HTTP/2 resets a stream whose deadline
// passes even if nothing is being written.
type patientWriter struct {
	http.ResponseWriter
	control *http.ResponseController
	limit   time.Duration
}

// A deadline cannot be set only on a connection that is closed, which the next write reports.
func (w *patientWriter) arm()    { _ = w.control.SetWriteDeadline(time.Now().Add(w.limit)) }
func (w *patientWriter) disarm() { _ = w.control.SetWriteDeadline(time.Time{}) }

func (w *patientWriter) Write(p []byte) (int, error) {
	w.arm()
	defer w.disarm()
	return w.ResponseWriter.Write(p)
}

func (w *patientWriter) FlushError() error {
	w.arm()
	defer w.disarm()
	return w.control.Flush()
}

func (w *patientWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
