package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/textfile"
)

// buffers are the pooled buffers of request bodies. Large ones are not returned to the pool.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

const keepBuffer = 1 << 20

func releaseBuffer(b *bytes.Buffer) {
	if b.Cap() <= keepBuffer {
		b.Reset()
		buffers.Put(b)
	}
}

// readBody is readText for a body that may be stored. It masks each API key, so that no field keeps one
// unless its route reads the body in another way. A text with a masked key is accepted, because a bill or
// a stop must not be lost. A name with one is refused; see checkNoSecret.
func readBody(w http.ResponseWriter, r *http.Request, limit int64, buf *bytes.Buffer) error {
	if err := readText(w, r, limit, buf); err != nil {
		return err
	}
	buf.Truncate(copy(buf.Bytes(), access.MaskBytes(buf.Bytes()))) // Masking never makes a text longer.
	return nil
}

// readText reads a JSON body into buf, at most limit bytes. Files that were saved on Windows may begin with a byte order mark
// or have UTF-16, and are converted.
func readText(w http.ResponseWriter, r *http.Request, limit int64, buf *bytes.Buffer) error {
	if err := readBytes(w, r, limit, buf); err != nil {
		return err
	}
	if b := buf.Bytes(); len(b) < 2 || b[0] < utf8.RuneSelf && b[1] != 0 {
		return nil // JSON begins with ASCII characters
	}
	text, err := textfile.Decode(buf.Bytes())
	if err != nil {
		return nil //nolint:nilerr // the decoder reports what is wrong with the body
	}
	if len(text) > buf.Len() {
		buf.Reset()
		_, _ = buf.Write(text) // never fails
		return nil
	}
	buf.Truncate(copy(buf.Bytes(), text))
	return nil
}

// readBytes reads the whole body into buf, at most limit bytes, and does not change it. buf grows with the received data, so
// that a large Content-Length alone costs no memory.
func readBytes(w http.ResponseWriter, r *http.Request, limit int64, buf *bytes.Buffer) error {
	if e := r.Header.Get("Content-Encoding"); e != "" && !strings.EqualFold(e, "identity") {
		return &FieldError{Field: "Content-Encoding", Reason: "is not supported, send the body as it is", Kind: ErrUnsupported}
	}
	if r.ContentLength > limit {
		w.Header().Set("Connection", "close") // instead of reading the rest
		return tooLarge(limit)
	}
	if r.ContentLength == 0 || r.Body == nil {
		return nil
	}
	err := receive(w, r, limit, buf)
	var over *http.MaxBytesError
	switch {
	case err == nil:
		return takeTurn(r.Context(), w, buf.Len())
	case errors.As(err, &over):
		w.Header().Set("Connection", "close")
		return tooLarge(limit)
	case errors.Is(err, errHeld):
		w.Header().Set("Connection", "close")
		return err
	case errors.Is(err, io.ErrUnexpectedEOF):
		return Invalid("body", "ended before its announced length")
	default:
		return Invalid("body", "could not be read")
	}
}

// receive doubles buf whenever it is full, up to the length of the body, and counts its size as memory of the request.
func receive(w http.ResponseWriter, r *http.Request, limit int64, buf *bytes.Buffer) error {
	if whole, ok := r.Body.(*bufferedBody); ok && int64(whole.Len()) <= limit {
		*buf = whole.Buffer
		whole.Buffer = bytes.Buffer{}
		return acquireMemory(w, int64(buf.Cap())-freeBytes)
	}
	body := http.MaxBytesReader(w, r.Body, limit)
	for size := 0; ; {
		if buf.Len() >= size {
			counted := max(size, freeBytes)
			size = nextSize(int64(buf.Len()), r.ContentLength, limit)
			if err := acquireMemory(w, int64(size-counted)); err != nil {
				return err
			}
			growTo(buf, size)
		}
		room := buf.AvailableBuffer()[:size-buf.Len()]
		n, err := body.Read(room)
		_, _ = buf.Write(room[:n]) // never fails
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// nextSize returns the size for a buffer that is full. The last size has one more byte than the body, for the read that finds its end.
func nextSize(received, announced, limit int64) int {
	longest := limit
	if announced >= received {
		longest = announced
	}
	if doubled := max(2*received, bytes.MinRead); doubled < longest {
		return int(doubled)
	}
	return int(longest) + 1
}

// growTo differs from Buffer.Grow, which may allocate twice the size.
func growTo(buf *bytes.Buffer, size int) {
	if buf.Len()+buf.Available() < size {
		*buf = *bytes.NewBuffer(append(make([]byte, 0, size), buf.Bytes()...))
	}
}

// bufferedBody is a body that is in memory already. Its handler takes over the buffer instead of copying it.
type bufferedBody struct{ bytes.Buffer }

// Close implements io.Closer.
func (*bufferedBody) Close() error { return nil }

func tooLarge(limit int64) error {
	return &FieldError{Field: "body", Reason: "is larger than " + strconv.FormatInt(limit, 10) + " bytes", Kind: ErrTooLarge}
}

// wantJSON checks the content type of a body. The default is JSON.
func wantJSON(h http.Header) error {
	switch v := h["Content-Type"]; {
	case len(v) == 0 || v[0] == wire.ContentTypeJSON:
		return nil
	default:
		base, _, err := mime.ParseMediaType(v[0])
		if err == nil && base == wire.ContentTypeJSON {
			return nil
		}
		return &FieldError{Field: "Content-Type", Reason: "must be " + wire.ContentTypeJSON, Kind: ErrUnsupported}
	}
}

// readJSON reads and decodes a body of at most limit bytes. If it is optional and empty, v does not change.
func readJSON(w http.ResponseWriter, r *http.Request, limit int64, v any, optional bool) error {
	return readJSONWith(readBody, w, r, limit, v, optional)
}

// readValues is readJSON for the values of the store. They stay as they are, even if they contain an API key.
func readValues(w http.ResponseWriter, r *http.Request, v any) error {
	return readJSONWith(readText, w, r, wire.MaxKVBatchBytes, v, false)
}

type bodyReader func(w http.ResponseWriter, r *http.Request, limit int64, buf *bytes.Buffer) error

func readJSONWith(read bodyReader, w http.ResponseWriter, r *http.Request, limit int64, v any, optional bool) error {
	buf := buffers.Get().(*bytes.Buffer)
	defer releaseBuffer(buf)
	if err := read(w, r, limit, buf); err != nil {
		return err
	}
	if buf.Len() == 0 {
		if optional {
			return nil
		}
		return Invalid("body", "is empty")
	}
	if err := wantJSON(r.Header); err != nil {
		return err
	}
	return decodeJSON(buf.Bytes(), v)
}

// readRequest reads the JSON body of a request without query parameters.
func readRequest[T any](w http.ResponseWriter, r *http.Request, limit int64) (body T, err error) {
	if _, err := query(r); err != nil {
		return body, err
	}
	err = readJSON(w, r, limit, &body, false)
	return body, err
}

// readObject reads a JSON object. Unlike readJSON, it rejects null. Such an object consists of names, patterns
// and numbers, so it also rejects an API key in any field.
func readObject[T any](w http.ResponseWriter, r *http.Request) (v T, err error) {
	var raw json.RawMessage
	if err := readJSON(w, r, maxJSONBody, &raw, false); err != nil {
		return v, err
	}
	if err := decodeObject(raw, &v); err != nil {
		return v, err
	}
	if err := checkNoSecret("body", string(raw)); err != nil {
		return v, err
	}
	if p, ok := any(&v).(*wire.Policy); ok {
		err = readCapacities(raw, p)
	}
	return v, err
}

// detachedGrace is how long a call may go on after its client has ended the connection.
const detachedGrace = 30 * time.Second

// detached returns the context of a call that has to complete. net/http cancels the context of a request when the client
// ends its half of the connection, but such a client may still read the response, and a change that was applied must not be
// reported as cancelled. So the call goes on for detachedGrace. Call release when it has returned.
func detached(ctx context.Context) (_ context.Context, release func()) {
	outliving, cancel := context.WithCancel(context.WithValue(context.WithoutCancel(ctx), clientKey{}, ctx))
	stop := context.AfterFunc(ctx, func() {
		timer := time.NewTimer(detachedGrace)
		defer timer.Stop()
		select {
		case <-timer.C:
			cancel()
		case <-outliving.Done():
		}
	})
	return outliving, func() {
		stop()
		cancel()
	}
}
