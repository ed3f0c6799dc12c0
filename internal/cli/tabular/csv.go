package tabular

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// separators of columns, the most likely one first.
var separators = []struct {
	char rune
	name string
}{{',', "commas"}, {';', "semicolons"}, {'\t', "tabs"}, {'|', "vertical bars"}}

// dialect is how a CSV file is written.
type dialect struct {
	separator  rune
	header     []string
	headerLine int
}

func (d dialect) String() string {
	for _, s := range separators[1:] {
		if s.char == d.separator && len(d.header) > 1 {
			return "CSV separated by " + s.name
		}
	}
	return "CSV"
}

// detectDialect chooses the separator that divides most rows into the same number of columns
// below a header.
func detectDialect(head []byte, whole bool) (best dialect, err error) {
	text := string(head)
	if !whole {
		text = text[:strings.LastIndexByte(text, '\n')+1]
	}
	score := 0
	for _, s := range separators {
		rows := sampleCSV(text, s.char)
		count, columns := usualWidth(rows)
		header := findHeader(rows, columns)
		if header == nil || count*(columns-1) < score || best.header != nil && count*(columns-1) == score {
			continue
		}
		score = count * (columns - 1)
		best = dialect{separator: s.char, headerLine: header.Line}
		for _, name := range header.Fields {
			best.header = append(best.header, Clean(name))
		}
	}
	if best.header == nil {
		first, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
		return best, fmt.Errorf("no header: the first line is %.200q, want the names of the columns, such as time,agent",
			strings.TrimSpace(first))
	}
	return best, nil
}

func sampleCSV(text string, separator rune) (rows []Row) {
	c := newCSVReader(strings.NewReader(text), separator)
	for len(rows) < sampleRows {
		fields, err := c.Read()
		if errors.Is(err, io.EOF) {
			return rows
		}
		if err == nil && !blank(fields) {
			line, _ := c.FieldPos(0)
			rows = append(rows, Row{Line: line, Fields: slices.Clone(fields)})
		}
	}
	return rows
}

func newCSVReader(r io.Reader, separator rune) *csv.Reader {
	c := csv.NewReader(r)
	c.Comma = separator
	c.ReuseRecord = true
	c.FieldsPerRecord = -1
	c.TrimLeadingSpace = separator != '\t' // a tab counts as a space there
	return c
}

// usualWidth returns the most frequent number of fields, and in how many rows. Spreadsheets add
// empty fields to all rows; they do not count.
func usualWidth(rows []Row) (count, columns int) {
	widths, filled := make(map[int]int), make(map[int]int)
	for _, row := range rows {
		n := len(row.Fields)
		widths[n]++
		filled[n] = max(filled[n], len(trimEnd(row.Fields, 1)))
	}
	usual := 0
	for n, rows := range widths {
		if rows > count || rows == count && n > usual {
			usual, count = n, rows
		}
	}
	return count, filled[usual]
}

// findHeader returns the first row with a name for each column, or for all but one: there may be
// titles above the header, and the last field of the rows may be empty.
func findHeader(rows []Row, columns int) *Row {
	for _, missing := range []int{0, 1} {
		for _, row := range rows {
			names := trimEnd(row.Fields, 1)
			if len(names) == columns-missing && len(names) >= min(columns, 2) && canBeHeader(names) {
				return &Row{Line: row.Line, Fields: names}
			}
		}
	}
	return nil
}

// canBeHeader reports whether a row has names of columns: text that does not begin like a
// number. One may be missing, as for the index of a data frame.
func canBeHeader(fields []string) bool {
	empty := 0
	for _, f := range fields {
		f = Clean(f)
		if f == "" {
			empty++
		} else if strings.ContainsRune("0123456789+-.{[", rune(f[0])) && !quantifiedName.MatchString(f) {
			return false
		}
	}
	return empty == 0 || empty == 1 && len(fields) > 2
}

// quantifiedName matches names such as "5m cache writes" and "2sv Enrolled", which no value looks like.
var quantifiedName = regexp.MustCompile(`^\d+[hmkMK] [a-zA-Z]{3,} |^2(?i:sv|fa|[- ]step|[- ]factor)\b`)

func blank(fields []string) bool {
	return !slices.ContainsFunc(fields, func(f string) bool { return Clean(f) != "" })
}

// trimEnd removes empty fields at the end, down to a width.
func trimEnd(fields []string, width int) []string {
	for len(fields) > width && Clean(fields[len(fields)-1]) == "" {
		fields = fields[:len(fields)-1]
	}
	return fields
}

// csvSource reads the rows below a header.
type csvSource struct {
	dialect
	csv   *csv.Reader
	guard *guard
}

func newCSV(r io.Reader, d dialect) source {
	g := &guard{r: r}
	return &csvSource{dialect: d, csv: newCSVReader(g, d.separator), guard: g}
}

func (s *csvSource) names() []string { return s.header }
func (*csvSource) use([]int)         {}

func (s *csvSource) next() (Row, error) {
	for {
		s.guard.left = maxRowBytes
		fields, err := s.csv.Read()
		var bad *csv.ParseError
		if errors.As(err, &bad) {
			if bad.StartLine < s.headerLine {
				continue
			}
			if bad.Line > bad.StartLine { // it is unknown how many rows the quotes enclose
				return Row{}, fmt.Errorf("line %d: a quote is opened that is not closed properly: write a quote inside of a quoted field twice",
					bad.StartLine)
			}
			return Row{}, &RowError{bad.StartLine, `has a quote in the wrong place: write a field with quotes as "a ""b"" c"`}
		}
		if err != nil {
			return Row{}, err
		}
		line, _ := s.csv.FieldPos(0)
		if line <= s.headerLine || blank(fields) || slices.EqualFunc(fields, s.header, func(a, b string) bool { return Clean(a) == b }) {
			continue // files that were joined repeat the header
		}
		fields = trimEnd(fields, len(s.header))
		if len(fields) != len(s.header) {
			return Row{}, &RowError{line, fmt.Sprintf("has %d fields, the header has %d", len(fields), len(s.header))}
		}
		return Row{Line: line, Fields: fields}, nil
	}
}

// guard fails when a single row is too long, which an unclosed quote causes.
type guard struct {
	r    io.Reader
	left int
}

func (g *guard) Read(b []byte) (int, error) {
	if g.left <= 0 {
		return 0, fmt.Errorf("a row is longer than %d MiB: is a quote not closed?", maxRowBytes>>20)
	}
	n, err := g.r.Read(b)
	g.left -= n
	return n, err
}
