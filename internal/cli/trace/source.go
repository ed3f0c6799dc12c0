package trace

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/openclaw/clawd/internal/cli/tabular"
)

// ErrSource is the kind of every error about the content of a file.
var ErrSource = errors.New("not a recording")

// Limits of a file.
const (
	maxRows     = 50_000_000
	maxRequests = 1 << 40
)

// fileError names the file.
type fileError struct {
	file string
	err  error
}

func (e *fileError) Error() string   { return e.file + ": " + e.err.Error() }
func (e *fileError) Unwrap() []error { return []error{ErrSource, e.err} }

// Source is a file of recorded requests.
type Source struct {
	File string
	// Input is read instead of the file, whose name then appears in messages.
	Input io.Reader
	// Format is one of Formats. Default: determined from the content.
	Format string
	// Columns names the columns for time, agent, tokens and money. "-" is none. Default: determined
	// from their names and contents.
	Columns map[string]string
	// Encoding, Zone, DateOrder and TimeUnit are as in package tabular.
	Encoding  string
	Zone      *time.Location
	DateOrder string
	TimeUnit  time.Duration

	// Seconds limits the length of a ServeGen trace; 0 = all.
	Seconds int
	// Scale multiplies the rates of ServeGen.
	Scale float64
	Seed  uint64
}

// Read reads the recording. Rows that have no valid time are skipped and counted in Input, unless
// most are like that.
func (s *Source) Read() (*Recording, error) {
	r := s.Input
	if r == nil {
		f, err := os.Open(s.File)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }() // only read
		r = f
	}
	rec, err := s.read(r)
	if err != nil {
		return nil, &fileError{s.File, err}
	}
	rec.Name = s.File
	return rec, nil
}

func (s *Source) read(r io.Reader) (*Recording, error) {
	o := tabular.Options{Encoding: s.Encoding}
	var l *layout
	if s.Format != "" {
		if !slices.Contains(Formats, s.Format) {
			return nil, fmt.Errorf("unknown format %q: want one of %s", s.Format, strings.Join(Formats, ", "))
		}
		if i := slices.IndexFunc(layouts, func(l layout) bool { return l.format == s.Format }); i >= 0 {
			l = &layouts[i]
			o.Kind = l.kind
		} else {
			o.Kind = s.Format
		}
	}
	t, err := tabular.New(r, o)
	if err != nil {
		return nil, err
	}
	if s.Format == "" {
		l = recognise(t)
	}
	if l != nil && l.format == ServeGen {
		return s.readServeGen(t)
	}
	b, err := s.bind(t, l)
	if err != nil {
		return nil, err
	}
	return b.read(t)
}

func recognise(t *tabular.Reader) *layout {
	for i := range layouts {
		l := &layouts[i]
		if l.kind == t.Kind && !slices.ContainsFunc(l.known, func(key string) bool { return t.Find(key) < 0 }) {
			return l
		}
	}
	return nil
}

func (b *binding) read(t *tabular.Reader) (*Recording, error) {
	rec := &Recording{Relative: b.instants.Relative, Totals: b.requests >= 0}
	var requests list
	var names agents
	var skipped tabular.Skipped
	for {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		var q Request
		if err == nil {
			q, err = b.request(&row, &names)
		}
		if err != nil {
			if err := skipped.AddError(err); err != nil {
				return nil, err
			}
			continue
		}
		requests.add(q)
		if requests.n > maxRows {
			return nil, fmt.Errorf("more than %d rows: split the file", maxRows)
		}
	}
	rec.Requests = requests.all()
	if len(rec.Requests) <= skipped.Rows {
		if skipped.Rows == 0 {
			return nil, errors.New("the file has no requests")
		}
		return nil, fmt.Errorf("%d of %d rows cannot be read: %v", skipped.Rows, skipped.Rows+len(rec.Requests), skipped.Reasons[0])
	}
	rec.Agents = names.names
	rec.sort()
	format := t.Format
	if b.layout != nil {
		format = b.layout.format + " (" + format + ")"
	}
	rec.Input = Input{
		Format: format, Columns: b.describe(t),
		Rows: len(rec.Requests) + skipped.Rows, Skipped: skipped.Rows, Reasons: skipped.Reasons,
	}
	rec.Input.HasTokens = len(b.tokens) > 0
	rec.Input.HasMoney = b.money >= 0
	rec.Input.Unpriced = b.unpriced
	return rec, nil
}

// request reads one row. The caller can skip the row after a *tabular.RowError; all other errors
// concern the whole file.
func (b *binding) request(row *tabular.Row, names *agents) (q Request, err error) {
	f := row.Fields
	if q.At, err = b.instant(f); err != nil {
		return q, rowError(row, "time", f[b.time[len(b.time)-1]], err)
	}
	q.Count = 1
	if b.requests >= 0 {
		n, err := b.wholeNumber(row, "requests", f[b.requests])
		if err != nil {
			return q, err
		}
		if n > math.MaxInt32 {
			return q, rowError(row, "requests", f[b.requests], errors.New("want a smaller number"))
		}
		q.Count = int32(n)
	}
	q.Tokens = 1
	if len(b.tokens) > 0 {
		q.Tokens = 0
		for _, i := range b.tokens {
			if f[i] == "" || tabular.Missing(f[i]) { // a failed call has none
				continue
			}
			n, err := b.wholeNumber(row, "tokens", f[i])
			if err != nil {
				return q, err
			}
			q.Tokens += n
		}
		if b.requests >= 0 && q.Count > 0 {
			q.Tokens /= int64(q.Count)
		}
	}
	if b.money >= 0 && f[b.money] != "" {
		if q.Money, err = b.amount(f[b.money]); err != nil && !tabular.Missing(f[b.money]) {
			b.unpriced++ // the request counts nevertheless
		}
	}
	agent := b.agentOf(f)
	if !utf8.ValidString(agent) {
		return q, fmt.Errorf("line %d: agent is %.100q, which is not UTF-8: name the encoding of the file, such as windows-1252", row.Line, agent)
	}
	q.Agent = names.of(agent)
	return q, nil
}

func rowError(row *tabular.Row, what, value string, err error) error {
	var unclear *tabular.AmbiguousError
	if errors.As(err, &unclear) {
		return fmt.Errorf("line %d: %s: %w", row.Line, what, err)
	}
	return &tabular.RowError{Line: row.Line, Reason: fmt.Sprintf("%s is %.100q: %v", what, value, err)}
}

func (b *binding) wholeNumber(row *tabular.Row, what, value string) (int64, error) {
	n, err := b.numbers.Whole(value)
	if err == nil && (n < 0 || n > maxRequests) {
		err = errors.New("want a whole number")
	}
	if err != nil {
		return 0, rowError(row, what, value, err)
	}
	return n, nil
}

// amount reads money in 10⁻⁹ of a currency unit.
func (b *binding) amount(s string) (int64, error) {
	text, err := b.numbers.Decimal(s)
	if err != nil {
		return 0, err
	}
	x, err := strconv.ParseFloat(text, 64)
	if err != nil || !(x >= 0 && x < 1e9) {
		return 0, errors.New("want an amount of money")
	}
	return int64(math.Round(x * 1e9)), nil
}

func (b *binding) agentOf(f []string) string {
	if b.agent >= 0 {
		if name := tabular.Clean(f[b.agent]); b.address < 0 || name != "" && name != "-" {
			return name
		}
	}
	if b.address >= 0 {
		return address(f[b.address])
	}
	return ""
}

// address removes the port and the proxies behind the client.
func address(s string) string {
	s, _, _ = strings.Cut(s, ",")
	s = tabular.Clean(s)
	if at, err := netip.ParseAddrPort(s); err == nil {
		return at.Addr().String()
	}
	return s
}
