package tabular

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"
)

// logFormat describes a log whose lines consist of fields between spaces, some of them in quotes
// or brackets.
type logFormat struct {
	name    string
	columns []string
	// arrange puts the fields of a line under the columns. It returns false for a line with another
	// structure. Without it, the fields are in order.
	arrange func(fields []string) ([]string, bool)
	least   int // fields that each line has
}

var logFormats = map[string]*logFormat{
	Combined: {
		name: "access log of Apache or nginx", columns: strings.Fields("client user time request status bytes"),
		arrange: arrangeCombined,
	},
	ALB: {name: "ALB access log", least: 13, columns: strings.Fields(`type time elb client target request_processing_time
		target_processing_time
		response_processing_time elb_status_code target_status_code received_bytes sent_bytes request user_agent ssl_cipher ssl_protocol
		target_group_arn trace_id domain_name chosen_cert_arn matched_rule_priority request_creation_time`)},
	Envoy: {name: "Envoy access log", least: 10, columns: strings.Fields(`start_time request response_code response_flags
		bytes_received bytes_sent
		duration upstream_service_time x_forwarded_for user_agent request_id authority upstream_host`)},
	W3C: {name: "W3C extended log"},
}

// kindOf determines the kind of a file from its beginning.
func kindOf(head []byte) string {
	text := strings.TrimSpace(string(head[:min(len(head), 64<<10)]))
	line, _, _ := strings.Cut(text, "\n")
	fields := splitLog(nil, line)
	switch {
	case strings.HasPrefix(text, "{"),
		strings.HasPrefix(text, "[") && strings.ContainsAny(strings.TrimSpace(text[1:])[:min(1, len(strings.TrimSpace(text[1:])))], "{]"):
		return JSON
	case strings.HasPrefix(text, "#Version:"), strings.HasPrefix(text, "#Software:"), strings.HasPrefix(text, "#Fields:"):
		return W3C
	case strings.HasPrefix(text, "[") && len(fields) >= logFormats[Envoy].least:
		return Envoy
	case len(fields) >= logFormats[ALB].least && isALB(fields):
		return ALB
	}
	if _, ok := arrangeCombined(fields); ok {
		return Combined
	}
	return CSV
}

func isALB(fields []string) bool {
	switch fields[0] {
	case "http", "https", "h2", "grpcs", "ws", "wss":
		return strings.HasPrefix(fields[2], "app/")
	}
	return false
}

// arrangeCombined finds the client and the user before the time in brackets. The log can begin
// with the name of the virtual host, and names of users can contain spaces.
func arrangeCombined(f []string) ([]string, bool) {
	at := 0
	for at < len(f) && !isBracketedTime(f[at]) {
		at++
	}
	if at < 3 || at > 8 || at+2 > len(f) {
		return nil, false
	}
	first := 0
	if _, err := netip.ParseAddr(f[0]); err != nil && at > 3 {
		first = 1
	}
	row := [6]string{f[first], strings.Join(f[min(first+2, at):at], " ")}
	copy(row[2:], f[at:])
	return row[:], true
}

// isBracketedTime recognises 20/Nov/2026:10:00:00 +0000.
func isBracketedTime(s string) bool {
	return len(s) == len("20/Nov/2026:10:00:00 +0000") && s[2] == '/' && s[6] == '/' && s[11] == ':' && s[20] == ' '
}

// splitLog appends the fields of a line to a list, without their quotes and brackets. Escape
// sequences stay as they are.
func splitLog(fields []string, line string) []string {
	for {
		line = strings.TrimLeft(line, " \t")
		if line == "" {
			return fields
		}
		end := -1
		switch line[0] {
		case '"':
			end = closingQuote(line)
		case '[':
			end = strings.IndexByte(line, ']')
		}
		if end > 0 {
			fields, line = append(fields, line[1:end]), line[end+1:]
			continue
		}
		end = strings.IndexAny(line, " \t")
		if end < 0 {
			end = len(line)
		}
		fields, line = append(fields, line[:end]), line[end:]
	}
}

// closingQuote returns the position of the quote that ends the field at the beginning of a line.
func closingQuote(line string) int {
	for i := 1; i < len(line); i++ {
		switch line[i] {
		case '\\':
			i++
		case '"':
			return i
		}
	}
	return -1
}

// logSource reads a log.
type logSource struct {
	lines  lines
	format *logFormat
	header []string
	fields []string
}

func newLog(r io.Reader, f *logFormat) source {
	return &logSource{lines: lines{r: bufio.NewReaderSize(r, 64<<10)}, format: f, header: f.columns}
}

func (s *logSource) names() []string { return s.header }
func (*logSource) use([]int)         {}

func (s *logSource) next() (Row, error) {
	for {
		b, err := s.lines.next()
		if err != nil {
			return Row{}, err
		}
		line := Clean(string(b))
		if strings.HasPrefix(line, "#") {
			if names, ok := strings.CutPrefix(line, "#Fields:"); ok {
				s.header = strings.Fields(names)
			}
			continue
		}
		if line == "" {
			continue
		}
		if s.fields = s.split(line); s.fields == nil {
			return Row{}, &RowError{s.lines.n, "is not a line of an " + s.format.name}
		}
		return Row{Line: s.lines.n, Fields: s.fields}, nil
	}
}

// split returns nil for a line with another structure.
func (s *logSource) split(line string) []string {
	if s.format == logFormats[W3C] && strings.Contains(line, "\t") {
		s.fields = append(s.fields[:0], strings.Split(line, "\t")...)
	} else {
		s.fields = splitLog(s.fields[:0], line)
	}
	if s.format.arrange != nil {
		row, ok := s.format.arrange(s.fields)
		if !ok {
			return nil
		}
		return row
	}
	if s.format == logFormats[W3C] && len(s.fields) != len(s.header) || len(s.fields) < s.format.least {
		return nil
	}
	for len(s.fields) < len(s.header) {
		s.fields = append(s.fields, "")
	}
	return s.fields[:len(s.header)]
}

// lines reads lines of bounded length.
type lines struct {
	r    *bufio.Reader
	n    int    // of the current line
	long []byte // memory for lines longer than the buffer
}

// next returns a line without its end, which is valid until the following call.
func (l *lines) next() ([]byte, error) {
	l.n++
	b, err := l.r.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		l.long = l.long[:0]
		for errors.Is(err, bufio.ErrBufferFull) {
			if len(l.long) > maxRowBytes {
				return nil, fmt.Errorf("line %d is longer than %d MiB", l.n, maxRowBytes>>20)
			}
			l.long = append(l.long, b...)
			b, err = l.r.ReadSlice('\n')
		}
		l.long = append(l.long, b...)
		b = l.long
	}
	if err != nil && (!errors.Is(err, io.EOF) || len(b) == 0) {
		return nil, err
	}
	return bytes.TrimRight(b, "\r\n"), nil
}
