package fastpath

import "bytes"

// framing finds the end of one request in the bytes that net/http reads. It understands only well-formed HTTP/1.1 with at most
// one Content-Length. For any other request it gives up, so it never disagrees with net/http about where a request ends.
type framing struct {
	part   part
	line   []byte // the beginning of a line; net/http bounds the head
	fields head   // only the length is used
}

// part is the part of a request to which the next byte belongs.
type part int

const (
	requestLine part = iota
	fieldLine
	content
	afterEnd
	unframed // the end is unknown
)

// take returns how many bytes of b belong to the request.
func (f *framing) take(b []byte) (n int) {
	for n < len(b) && f.part < content {
		n += f.takeLine(b[n:])
	}
	switch f.part {
	case content:
		body := min(len(b)-n, f.fields.length)
		f.fields.length -= body
		if f.fields.length == 0 {
			f.part = afterEnd
		}
		return n + body
	case unframed:
		return len(b)
	}
	return n
}

// takeLine takes the bytes up to the end of a line of the head, and returns their number.
func (f *framing) takeLine(b []byte) int {
	end := bytes.IndexByte(b, '\n') + 1
	if end == 0 {
		f.line = append(f.line, b...)
		return len(b)
	}
	whole := b[:end]
	if len(f.line) > 0 {
		whole = append(f.line, whole...)
		f.line = nil
	}
	line, found := bytes.CutSuffix(whole, []byte("\r\n"))
	switch {
	case !found:
		f.part = unframed
	case f.part == requestLine && bytes.HasSuffix(line, []byte(version)):
		f.part = fieldLine
	case f.part == requestLine:
		f.part = unframed
	case len(line) == 0:
		f.part = content
	case !f.takeField(line):
		f.part = unframed
	}
	return end
}

// takeField reports whether the end of a request with this header field can still be found.
func (f *framing) takeField(line []byte) bool {
	name, value, found := bytes.Cut(line, []byte(":"))
	if !found || len(name) == 0 || !validName(name) || fold(name, "transfer-encoding") {
		return false
	}
	return !fold(name, "content-length") || f.fields.setLength(trim(value))
}
