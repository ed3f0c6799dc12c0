package fastpath

import (
	"net/http"
	"strconv"
	"sync/atomic"
	"time"
)

// AppendStatus begins a response. Fields may follow, each with "\r\n" before it.
func AppendStatus(b []byte, status int) []byte {
	if status == http.StatusOK {
		return append(b, "HTTP/1.1 200 OK"...)
	}
	b = strconv.AppendInt(append(b, "HTTP/1.1 "...), int64(status), 10)
	return append(append(b, ' '), http.StatusText(status)...)
}

// AppendHead is AppendStatus, followed by the type of the body.
func AppendHead(b []byte, status int, contentType string) []byte {
	return append(append(AppendStatus(b, status), "\r\nContent-Type: "...), contentType...)
}

// AppendBody ends the head of the response to req, and appends the body unless req is a HEAD. id is the value of X-Request-Id, empty for none.
func AppendBody[T string | []byte](b []byte, req *Request, id T, body []byte) []byte {
	b = append(appendLastFields(b, req, id), "\r\nContent-Length: "...)
	b = strconv.AppendInt(b, int64(len(body)), 10)
	b = append(b, "\r\n\r\n"...)
	if req.Method == http.MethodHead {
		return b
	}
	return append(b, body...)
}

// AppendNoBody is AppendBody for status 204, which must not state a length.
func AppendNoBody(b []byte, req *Request, id []byte) []byte {
	return append(appendLastFields(b, req, id), "\r\n\r\n"...)
}

func appendLastFields[T string | []byte](b []byte, req *Request, id T) []byte {
	if len(id) > 0 {
		b = append(b, "\r\nX-Request-Id: "...)
		b = append(b, id...)
	}
	b = append(b, "\r\nDate: "...)
	b = append(b, dateOf(req.Done)...)
	if req.Closing {
		b = append(b, "\r\nConnection: close"...)
	}
	return b
}

// date is the Date field of one second.
type date struct {
	second int64
	text   string
}

// lastDate saves formatting a date for each response.
var lastDate atomic.Pointer[date]

func dateOf(t time.Time) string {
	second := t.Unix()
	d := lastDate.Load()
	if d == nil || d.second != second {
		d = &date{second, t.UTC().Format(http.TimeFormat)}
		lastDate.Store(d)
	}
	return d.text
}
