package sidecar

import (
	"errors"
	"io"
)

// maxMember is the size up to which the proxy reads a member of an answer. Usage is much smaller.
const maxMember = 16 << 10

// document passes an answer on that is one JSON object, and shows its small members to a meter. It keeps
// one member at a time, so the answer may have any size.
type document struct {
	io.ReadCloser
	meter *meter

	depth           int
	quoted, escaped bool   // in a string, and there after a backslash
	size            int    // of the current member so far
	kept            []byte // its start, from earlier reads
}

func (d *document) Read(p []byte) (int, error) {
	n, err := d.ReadCloser.Read(p)
	if d.split(p[:n]); errors.Is(err, io.EOF) {
		d.meter.end()
	}
	return n, err
}

// split divides p at the ends of the members of the outermost object.
func (d *document) split(p []byte) {
	start := 0
	for i := 0; i < len(p); i++ {
		if d.quoted && !d.escaped { // most of an answer is text
			for i < len(p)-1 && p[i] != '"' && p[i] != '\\' {
				i++
			}
		}
		switch c := p[i]; {
		case d.escaped:
			d.escaped = false
		case c == '"':
			d.quoted = !d.quoted
		case d.quoted:
			d.escaped = c == '\\'
		case c == '{' || c == '[':
			if d.depth++; d.depth == 1 {
				start, d.size, d.kept = i+1, 0, d.kept[:0]
			}
		case c == ',' || c == '}' || c == ']':
			if d.depth == 1 {
				d.end(p[start:i])
				start = i + 1
			}
			if c != ',' {
				d.depth--
			}
		}
	}
	if d.size += len(p) - start; d.depth > 0 && d.size <= maxMember {
		d.kept = append(d.kept, p[start:]...)
	}
}

// end reads the member that ends with rest.
func (d *document) end(rest []byte) {
	if d.size+len(rest) <= maxMember {
		s := scanner{data: rest}
		if d.size > 0 {
			s.data = append(d.kept, rest...)
		}
		if name := s.text(); s.take(':') {
			var a answer
			a.readMember(&s, name)
			d.meter.add(&a)
		}
	}
	d.size, d.kept = 0, d.kept[:0]
}
