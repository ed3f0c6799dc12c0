package tabular

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/openclaw/clawd/internal/format/textfile"
)

// Kinds of files.
const (
	CSV      = "csv"
	JSON     = "json"     // JSON Lines, a list of objects, or an object with a list
	Combined = "combined" // Apache and nginx
	ALB      = "alb"      // AWS Application Load Balancer
	Envoy    = "envoy"    // Envoy's default text format
	W3C      = "w3c"      // Extended Log Format: CloudFront, IIS
)

// Kinds lists the kinds.
var Kinds = []string{CSV, JSON, Combined, ALB, Envoy, W3C}

const (
	peekBytes  = 1 << 20
	sampleRows = 1000
	// maxRowBytes bounds the memory for one row.
	maxRowBytes = 16 << 20
)

// Options of a Reader.
type Options struct {
	// Kind is one of Kinds. Default: determined from the content.
	Kind string
	// Encoding is the name of the encoding, such as windows-1252. Default: UTF-8, unless a byte order mark says otherwise.
	Encoding string
}

// Row is a row of a table.
type Row struct {
	Line   int
	Fields []string // one for each column; only valid until the next row is read
	Object []byte   // the text of a row of JSON; valid as long as Fields
}

// Reader reads the rows of a table.
type Reader struct {
	Kind    string
	Format  string   // the format for people, such as "CSV separated by semicolons, gzip"
	Columns []string // the names in the file
	Sample  []Row    // the first rows

	rows source
}

// source reads the rows of one kind of file.
type source interface {
	// next returns io.EOF at the end, a *RowError for a row without a table, and any other error
	// if the file cannot be read any further.
	next() (Row, error)
	// names returns the columns known so far.
	names() []string
	// use limits the work to some columns.
	use(columns []int)
}

// RowError is a row that cannot be read.
type RowError struct {
	Line   int
	Reason string // completes "line 7 …" or "line 7: …"
}

func (e *RowError) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Reason) }

// New determines the format of a file and reads its header.
func New(r io.Reader, o Options) (*Reader, error) {
	text, about, err := decode(r, o.Encoding)
	if err != nil {
		return nil, err
	}
	b := bufio.NewReaderSize(text, peekBytes)
	head, err := b.Peek(peekBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	whole := err != nil
	if strings.TrimSpace(string(head)) == "" {
		return nil, errors.New("the file is empty")
	}
	t := &Reader{Kind: o.Kind}
	if t.Kind == "" {
		t.Kind = kindOf(head)
	}
	open, name, err := opener(t.Kind, head, whole)
	if err != nil {
		return nil, err
	}
	t.Format = strings.Join(append([]string{name}, about...), ", ")
	if err := t.look(open, head, whole); err != nil {
		return nil, err
	}
	t.rows = open(b, t.Columns)
	return t, nil
}

// opener returns a function that opens a source of a kind, and the format for people. The
// function receives the columns if they are known.
func opener(kind string, head []byte, whole bool) (open func(r io.Reader, columns []string) source, name string, err error) {
	switch kind {
	case CSV:
		d, err := detectDialect(head, whole)
		if err != nil {
			return nil, "", err
		}
		return func(r io.Reader, _ []string) source { return newCSV(r, d) }, d.String(), nil
	case JSON:
		return openJSON(head)
	case Combined, ALB, Envoy, W3C:
		f := logFormats[kind]
		return func(r io.Reader, _ []string) source { return newLog(r, f) }, f.name, nil
	}
	return nil, "", fmt.Errorf("unknown format %q: want one of %s", kind, strings.Join(Kinds, ", "))
}

// look reads the first rows from the beginning of the file.
func (t *Reader) look(open func(io.Reader, []string) source, head []byte, whole bool) error {
	if !whole && t.Kind != JSON { // the last line is probably incomplete; JSON can be a single line
		if end := strings.LastIndexByte(string(head), '\n'); end >= 0 {
			head = head[:end+1]
		}
	}
	s := open(strings.NewReader(string(head)), nil)
	var first error
	for len(t.Sample) < sampleRows {
		row, err := s.next()
		if errors.Is(err, io.EOF) {
			break
		}
		var bad *RowError
		if errors.As(err, &bad) {
			if first == nil {
				first = err
			}
			continue
		}
		if err != nil {
			if whole {
				return err
			}
			break
		}
		row.Fields, row.Object = slices.Clone(row.Fields), slices.Clone(row.Object)
		t.Sample = append(t.Sample, row)
	}
	t.Columns = append([]string(nil), s.names()...)
	for i := range t.Sample {
		for len(t.Sample[i].Fields) < len(t.Columns) {
			t.Sample[i].Fields = append(t.Sample[i].Fields, "")
		}
	}
	if len(t.Sample) == 0 {
		if first != nil {
			return first
		}
		return errors.New("the file has a header, but no rows")
	}
	return nil
}

// Next returns the next row, io.EOF at the end, or a *RowError, after which reading can go on.
func (t *Reader) Next() (Row, error) { return t.rows.next() }

// Use announces the columns that the caller reads; the other fields may then be empty. It fails
// if the name of such a column is not unique.
func (t *Reader) Use(columns ...int) error {
	for _, i := range columns {
		for k, name := range t.Columns {
			if k != i && name == t.Columns[i] {
				return fmt.Errorf("two columns are named %q", name)
			}
		}
	}
	t.rows.use(columns)
	return nil
}

// Key reduces a name to lower-case letters and digits, so that "Start time", start_time and
// startTime are equal.
func Key(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

// Find returns the column with the first of some keys that the table has, or -1.
func (t *Reader) Find(keys ...string) int {
	for _, key := range keys {
		for i, name := range t.Columns {
			if Key(name) == key {
				return i
			}
		}
	}
	return -1
}

// Expect is Find for a column that may begin after the sample. JSON has no header, so Expect adds the column, which
// gets its name from the first row that has it. Call it before Use; the rows of the sample do not get the column.
func (t *Reader) Expect(key string) int {
	i := t.Find(key)
	if rows, ok := t.rows.(interface{ expect(key string) }); ok && i < 0 {
		rows.expect(key)
		i, t.Columns = len(t.Columns), t.rows.names()
	}
	return i
}

// Column returns the column with a name as a user writes it.
func (t *Reader) Column(name string) (int, error) {
	for i, have := range t.Columns {
		if have == name {
			return i, nil
		}
	}
	if i := t.Find(Key(name)); i >= 0 && Key(name) != "" {
		return i, nil
	}
	return -1, fmt.Errorf("there is no column %q: the columns are %s", name, t.Names())
}

// Names lists the columns for a message. It quotes a name that would control a terminal.
func (t *Reader) Names() string {
	names := slices.Clone(t.Columns)
	for i, name := range names {
		if !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }) {
			names[i] = strconv.Quote(name)
		}
	}
	return strings.Join(names, ", ")
}

// Values returns the values of a column in the sample that are not empty.
func (t *Reader) Values(column int) (values []string) {
	for _, row := range t.Sample {
		if v := Clean(row.Fields[column]); !Missing(v) {
			values = append(values, v)
		}
	}
	return values
}

// Clean removes blank characters around a value, and composes accented letters, which
// macOS writes as two characters.
func Clean(s string) string {
	if i := strings.IndexFunc(s, func(r rune) bool { return r <= ' ' || r >= 0x7f }); i < 0 {
		return s
	}
	s = strings.TrimFunc(s, func(r rune) bool { return textfile.IsBlank(r) || r == 0 })
	return norm.NFC.String(s)
}

// Missing reports whether a value stands for no value, as programs and spreadsheets write it.
func Missing(s string) bool {
	switch strings.ToLower(Clean(s)) {
	case "", "-", "null", "none", "nil", "nan", "na", "n/a", "#n/a", `\n`:
		return true
	}
	return false
}
