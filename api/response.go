package api

import (
	"bytes"
	"fmt"
	"net/http"
	"strconv"
	"sync"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/format/wirejson"
)

// Refuse responds with the problem for an error. It is for handlers outside this package.
func Refuse(w http.ResponseWriter, err error) {
	p, _ := problemOf(err)
	writeProblem(w, p)
}

// writeProblem responds with a problem document and its status.
func writeProblem(w http.ResponseWriter, p wire.Problem) {
	h := w.Header()
	h["Content-Type"] = typeProblem
	h.Del("Etag")
	writeBody(w, p.Status, p)
}

// respond writes v with a status, unless err is set: then it returns err.
func respond(w http.ResponseWriter, status int, v any, err error) error {
	if err != nil {
		return err
	}
	writeJSON(w, status, v)
	return nil
}

// noContent answers a successful call with 204.
func noContent(w http.ResponseWriter, err error) error {
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

// writeJSON writes v with a status.
func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header()["Content-Type"] = typeJSON
	writeBody(w, status, v)
}

func writeBody(w http.ResponseWriter, status int, v any) {
	buf := jsonBuffers.Get().(*jsonBuffer)
	defer buf.release()
	buf.encode(v)
	if err := acquireResponse(w, int64(buf.Len())); err != nil {
		buf.Reset()
		problem, _ := problemOf(err)
		status = problem.Status
		w.Header()["Content-Type"] = typeProblem
		w.Header().Set("Retry-After", "1")
		buf.encode(problem)
	}
	w.Header()["Content-Length"] = []string{strconv.Itoa(buf.Len())}
	w.WriteHeader(status)
	_, _ = w.Write(buf.Bytes()) // the client may be gone
}

type jsonBuffer struct{ bytes.Buffer }

var jsonBuffers = sync.Pool{New: func() any { return new(jsonBuffer) }}

// encode writes the JSON of v, and a line break.
func (b *jsonBuffer) encode(v any) {
	if err := wirejson.Write(&b.Buffer, v); err != nil {
		panic(fmt.Errorf("encode %T: %w", v, err)) // a programming error: wire types have a JSON form
	}
	b.WriteByte('\n')
}

// appendLine appends the JSON of v, and a line break.
func appendLine(b []byte, v any) []byte {
	buf := jsonBuffers.Get().(*jsonBuffer)
	defer buf.release()
	buf.encode(v)
	return append(b, buf.Bytes()...)
}

// appendJSON appends the JSON of v.
func appendJSON(b []byte, v any) []byte {
	b = appendLine(b, v)
	return b[:len(b)-1]
}

func (b *jsonBuffer) release() {
	if b.Cap() <= keepBuffer {
		b.Reset()
		jsonBuffers.Put(b)
	}
}

// orEmpty replaces nil, which JSON would show as null, by an empty list.
func orEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}
