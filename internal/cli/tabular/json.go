package tabular

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/format/jsonlex"
	"github.com/openclaw/clawd/internal/format/textfile"
)

// maxDepth is how deep members of members become columns, such as usage.prompt_tokens.
const maxDepth = 4

// lists are the members in which APIs return the rows of a page.
var lists = []string{"data", "events", "items", "results", "logs", "records", "rows", "spans", "usage", "prices", "observations", "traces"}

// openJSON distinguishes JSON Lines, where an invalid line does not affect the next one, from all
// other forms.
func openJSON(head []byte) (open func(io.Reader, []string) source, name string, err error) {
	first := bytes.TrimSpace(head)
	if first[0] != '{' && first[0] != '[' {
		return nil, "", fmt.Errorf("not JSON: the file begins with %.20q", first)
	}
	inLines := func(r io.Reader, columns []string) source {
		return &jsonLines{members: newMembers(columns), lines: lines{r: bufio.NewReaderSize(r, 64<<10)}}
	}
	objects := objectLines(first)
	if objects > 1 {
		return inLines, "JSON Lines", nil
	}
	wrapper, skip := listIn(head)
	if wrapper == "" && objects == 1 {
		return inLines, "JSON Lines", nil
	}
	name = "JSON"
	if wrapper != "" {
		name = fmt.Sprintf("JSON, the list %q", wrapper)
	}
	return func(r io.Reader, columns []string) source {
		return &jsonStream{members: newMembers(columns), r: bufio.NewReaderSize(r, 64<<10), skip: skip, wrapped: wrapper != "", line: 1}
	}, name, nil
}

// objectLines returns how many of the first two objects have a line of their own.
func objectLines(text []byte) (n int) {
	for line := range bytes.Lines(text) {
		if line = element(line); len(line) == 0 {
			continue
		}
		if line[0] != '{' || !json.Valid(line) {
			return n
		}
		if n++; n == 2 {
			return n
		}
	}
	return n
}

// element removes the brackets and commas of a list around an object.
func element(line []byte) []byte {
	line = bytes.TrimSpace(line)
	if bytes.HasPrefix(line, []byte("[")) {
		line = bytes.TrimSpace(line[1:])
	}
	for len(line) > 0 && (line[len(line)-1] == ']' || line[len(line)-1] == ',') { // an object ends with a brace
		line = bytes.TrimSpace(line[:len(line)-1])
	}
	return line
}

// listIn finds a list of rows in an object such as {"data":[…]}, and where its elements begin.
func listIn(head []byte) (name string, offset int64) {
	d := json.NewDecoder(bytes.NewReader(head))
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return "", 0
	}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return "", 0
		}
		name, _ := key.(string)
		at := d.InputOffset()
		value := bytes.TrimLeft(head[at:], " \t\r\n:")
		if len(value) > 0 && value[0] == '[' && slices.Contains(lists, name) {
			elements := bytes.TrimLeft(value[1:], " \t\r\n")
			if len(elements) > 0 && elements[0] == '{' {
				return name, int64(len(head) - len(value) + 1)
			}
		}
		var skipped json.RawMessage
		if d.Decode(&skipped) != nil {
			return "", 0
		}
	}
	return "", 0
}

// jsonLines reads one object per line.
type jsonLines struct {
	members
	lines lines
}

func (s *jsonLines) next() (Row, error) {
	for {
		line, err := s.lines.next()
		if err != nil {
			return Row{}, err
		}
		line = bytes.TrimFunc(line, textfile.IsBlank)
		if line = element(line); len(line) == 0 {
			continue
		}
		return s.row(line, s.lines.n)
	}
}

// jsonStream reads objects that follow each other, inside of a list or not.
type jsonStream struct {
	members
	r       *bufio.Reader
	skip    int64 // bytes before the list
	line    int
	wrapped bool // an object is around the list
	done    bool
	buf     []byte
}

func (s *jsonStream) next() (Row, error) {
	for ; s.skip > 0; s.skip-- {
		if _, err := s.byte(); err != nil {
			return Row{}, err
		}
	}
	for !s.done {
		c, err := s.byte()
		switch {
		case err != nil:
			return Row{}, err
		case strings.IndexByte(" \t\r\n,[", c) >= 0:
		case c == ']' && s.wrapped:
			s.done = true
			return Row{}, s.end()
		case c == ']': // another list may follow
		case c == '{':
			line := s.line
			if err := s.object(); err != nil {
				return Row{}, err
			}
			return s.row(s.buf, line)
		default:
			return Row{}, fmt.Errorf("line %d: want an object such as {\"time\": …}, got %q", s.line, c)
		}
	}
	return Row{}, io.EOF
}

// end reads the rest of the object around the list, and returns io.EOF if the file ends with it.
func (s *jsonStream) end() error {
	if err := s.object(); err != nil {
		return err
	}
	for {
		c, err := s.byte()
		if err != nil {
			return err
		}
		if c == '{' {
			return fmt.Errorf("line %d: another page of rows begins: pass each page on its own, or join their lists", s.line)
		}
	}
}

func (s *jsonStream) byte() (byte, error) {
	c, err := s.r.ReadByte()
	if c == '\n' {
		s.line++
	}
	return c, err
}

// object reads the rest of an object, up to its closing brace.
func (s *jsonStream) object() error {
	start := s.line
	s.buf = append(s.buf[:0], '{')
	quoted, escaped := false, false
	for depth := 1; depth > 0; {
		c, err := s.byte()
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("line %d: the object that begins here is not complete", start)
		}
		if err != nil {
			return err
		}
		if len(s.buf) > maxRowBytes {
			return fmt.Errorf("line %d: the object that begins here is larger than %d MiB", start, maxRowBytes>>20)
		}
		s.buf = append(s.buf, c)
		switch {
		case escaped:
			escaped = false
		case quoted:
			escaped, quoted = c == '\\', c != '"'
		case c == '"':
			quoted = true
		case c == '{':
			depth++
		case c == '}':
			depth--
		}
	}
	return nil
}

// members turns objects into rows. Without given columns, it adds one for each new member.
type members struct {
	header   []string
	columns  map[string]int
	expected map[string]int // columns that no row has had yet, by key
	learn    bool
	wanted   []bool // nil: all
	fields   []string
	filled   []int // line in which the field was last set
	path     []byte
	text     []byte
	line     int
	twice    string // a member that the object has twice
	onNull   func(name string)
}

func newMembers(columns []string) members {
	m := members{header: columns, columns: make(map[string]int), learn: columns == nil, path: make([]byte, 0, 256)}
	for i, name := range columns {
		m.columns[name] = i
	}
	return m
}

func (m *members) names() []string { return m.header }

func (m *members) expect(key string) {
	if m.expected == nil {
		m.expected = make(map[string]int)
	}
	m.expected[key] = len(m.header)
	m.header = append(m.header, key)
}

func (m *members) use(columns []int) {
	m.wanted = make([]bool, len(m.header))
	for _, i := range columns {
		m.wanted[i] = true
	}
}

// row reads an object. The values of the members become text; a list is no value.
func (m *members) row(object []byte, line int) (Row, error) {
	if !json.Valid(object) || object[0] != '{' {
		return Row{}, &RowError{line, "is not a JSON object: " + jsonFault(object)}
	}
	m.line++
	m.twice = ""
	if len(m.fields) < len(m.header) {
		m.fields = append(m.fields, make([]string, len(m.header)-len(m.fields))...)
	}
	clear(m.fields)
	m.object(object, 0, m.path[:0], 1)
	if m.twice != "" {
		return Row{}, &RowError{line, fmt.Sprintf("%s is given twice", m.twice)}
	}
	return Row{line, m.fields, object}, nil
}

// Nulls returns the keys of the members of a row of JSON whose value is null. Their fields are empty,
// as are those of absent members.
func (r *Row) Nulls() (keys []string) {
	if r.Object == nil {
		return nil
	}
	m := members{onNull: func(name string) { keys = append(keys, Key(name)) }}
	m.object(r.Object, 0, nil, 1)
	return keys
}

func jsonFault(b []byte) string {
	var v map[string]json.RawMessage
	if err := json.Unmarshal(b, &v); err != nil {
		return strings.TrimPrefix(err.Error(), "json: ")
	}
	return "null"
}

// object reads the members of a valid object at b[i], and returns the position behind it. path is
// the name of the object and a dot.
func (m *members) object(b []byte, i int, path []byte, depth int) int {
	for i++; ; i++ {
		i = jsonlex.Space(b, i)
		switch b[i] {
		case '}':
			return i + 1
		case ',':
			continue
		}
		end := jsonlex.Value(b, i)
		name := appendText(path, b[i:end])
		i = jsonlex.Space(b, jsonlex.Space(b, end)+1) // behind the colon
		if b[i] == '{' && depth < maxDepth {
			i = m.object(b, i, append(name, '.'), depth+1) - 1
			continue
		}
		end = jsonlex.Value(b, i)
		switch isNull := string(b[i:end]) == "null"; {
		case isNull && m.onNull != nil:
			m.onNull(string(name))
		case !isNull && b[i] != '[' && b[i] != '{':
			m.set(name, b[i:end])
		}
		i = end - 1
	}
}

func (m *members) set(name, value []byte) {
	i, known := m.columns[string(name)]
	if !known && len(m.expected) > 0 {
		if i, known = m.expected[Key(string(name))]; known {
			delete(m.expected, m.header[i])
			m.columns[string(name)], m.header[i] = i, string(name)
		}
	}
	if !known {
		if !m.learn || len(m.header) >= 10_000 {
			return
		}
		i = len(m.header)
		m.columns[string(name)] = i
		m.header = append(m.header, string(name))
		m.fields = append(m.fields, "")
	}
	if m.wanted != nil && !m.wanted[i] {
		return
	}
	for len(m.filled) <= i {
		m.filled = append(m.filled, 0)
	}
	if m.filled[i] == m.line {
		m.twice = string(name)
	}
	m.filled[i] = m.line
	if value[0] == '"' {
		m.text = appendText(m.text[:0], value)
		m.fields[i] = string(m.text)
	} else {
		m.fields[i] = string(value)
	}
}

// appendText appends the text of a valid string literal.
func appendText(to, literal []byte) []byte {
	content, _ := jsonlex.Unquote(literal)
	return append(to, content...)
}
