package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/cli/replay"
	"github.com/openclaw/clawd/internal/cli/tabular"
	"github.com/openclaw/clawd/internal/cli/trace"
	"github.com/openclaw/clawd/internal/format/shell"
)

// inputFlags say how to read a table, where its content does not decide it.
type inputFlags struct {
	columns                             map[string]string
	encoding, zone, dateOrder, timeUnit string
}

// defineColumns declares the flags for a table without times.
func (f *inputFlags) defineColumns(s *pflag.FlagSet, example, columns string) {
	s.StringToStringVar(&f.columns, "columns", nil,
		"names of columns that are not detected, as in "+example+": "+columns+"; - is none")
	s.StringVar(&f.encoding, "encoding", "", "encoding of the file, such as windows-1252 (default: UTF-8, or what a byte order mark says)")
}

func (f *inputFlags) checkColumns(known []string) error {
	for name := range f.columns {
		if !slices.Contains(known, name) {
			return usagef("--columns has %q, want one of %s", name, strings.Join(known, ", "))
		}
	}
	return nil
}

func (f *inputFlags) define(s *pflag.FlagSet, columns string) {
	f.defineColumns(s, "time=ts,agent=login", columns)
	s.StringVar(&f.zone, "zone", "", "time zone of times without one, such as Europe/Berlin (default: UTC)")
	f.defineDateOrder(s)
	s.StringVar(&f.timeUnit, "time-unit", "", "unit of times that are numbers: s, ms, us or ns (default: detected)")
}

func (f *inputFlags) defineDateOrder(s *pflag.FlagSet) {
	s.StringVar(&f.dateOrder, "date-order", "", "dmy or mdy, for dates such as 05/06/2026")
}

// needsDateOrder reports whether --date-order resolves an error.
func needsDateOrder(err error) bool {
	unclear, found := errors.AsType[*tabular.AmbiguousError](err)
	return found && unclear.Choice == tabular.ChoiceOrder
}

const stateDateOrder = "pass --date-order dmy or --date-order mdy"

// units of --time-unit.
var numberUnits = map[string]time.Duration{
	"": 0, "s": time.Second, "ms": time.Millisecond, "us": time.Microsecond, "ns": time.Nanosecond,
}

// instants returns how times are written.
func (f *inputFlags) instants() (i tabular.Instants, err error) {
	var known bool
	if i.Unit, known = numberUnits[f.timeUnit]; !known {
		return i, usagef("--time-unit must be s, ms, us or ns")
	}
	if f.dateOrder != "" && f.dateOrder != tabular.DayFirst && f.dateOrder != tabular.MonthFirst {
		return i, usagef("--date-order must be dmy or mdy")
	}
	i.Order = f.dateOrder
	if f.zone != "" {
		if i.Zone, err = time.LoadLocation(f.zone); err != nil {
			return i, usagef("--zone must be a time zone such as Europe/Berlin")
		}
	}
	return i, nil
}

// withInputAdvice adds the flag that resolves an ambiguity.
func withInputAdvice(err error) error {
	var unclear *tabular.AmbiguousError
	var columns *trace.ColumnError
	switch {
	case errors.Is(err, trace.ErrTotals):
		return err
	case errors.As(err, &columns):
		return withHint(err, "name it with --columns %s=%s", columns.Meaning, shell.Quote(columns.Columns[0]))
	case !errors.As(err, &unclear):
		return withHint(err, "the command reads access logs, and CSV and JSON Lines files with a column of times; "+
			"--format and --columns select what it does not detect")
	case unclear.Choice == tabular.ChoiceUnit:
		return withHint(err, "pass --time-unit s or --time-unit ms")
	case needsDateOrder(err):
		return withHint(err, stateDateOrder)
	}
	return withHint(err, "write the numbers without a thousands separator")
}

// openInput opens a file, or standard input for "-", and shows the progress of reading. It
// returns the name for messages.
func (c *cli) openInput(path string, line *progress.Line) (r io.Reader, name string, closeInput func() error, err error) {
	if path == "-" {
		return line.Reader(c.stdin, 0), "standard input", func() error { return nil }, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, path, nil, plainPath(err)
	}
	info, err := f.Stat()
	if err == nil && info.IsDir() {
		err = fmt.Errorf("%s is a directory: pass a file", path)
	}
	if err != nil {
		return nil, path, nil, errors.Join(err, f.Close())
	}
	return line.Reader(f, info.Size()), path, f.Close, nil
}

// readTrace reads the recording of --trace.
func (c *cli) readTrace(f *replayFlags) (*trace.Recording, error) {
	s := f.source
	instants, err := f.input.instants()
	if err != nil {
		return nil, err
	}
	for name := range f.input.columns {
		if !strings.Contains(" time agent tokens money ", " "+name+" ") {
			return nil, usagef("--columns has %q, want time, agent, tokens or money", name)
		}
	}
	s.Columns, s.Encoding = f.input.columns, f.input.encoding
	s.Zone = instants.Zone
	s.DateOrder = instants.Order
	s.TimeUnit = instants.Unit
	s.Seed = f.options.Seed
	line := progress.New(c.stderr)
	var closeInput func() error
	if s.Input, s.File, closeInput, err = c.openInput(s.File, line); err != nil {
		return nil, err
	}
	defer func() { _ = closeInput() }() // only read
	recording, err := replay.Record(s)
	line.Clear()
	if errors.Is(err, replay.ErrFormat) {
		return nil, withInputAdvice(err)
	}
	return recording, replayError(err)
}

// describeInput says how a file was read.
func describeInput(w io.Writer, name string, in *trace.Input) {
	fmt.Fprintf(w, "%s: %s, %s\n", name, in.Format, counted(in.Rows-in.Skipped, "row"))
	width := 9
	for _, column := range in.Columns {
		width = max(width, len(column.Name))
	}
	for _, column := range in.Columns {
		fmt.Fprintf(w, "  %-*s %s\n", width, column.Name, printable(column.From))
	}
	if in.Skipped > 0 {
		fmt.Fprintf(w, "  %-*s %s\n", width, "skipped", counted(in.Skipped, "row"))
		for _, reason := range in.Reasons {
			fmt.Fprintf(w, "    %s\n", printable(reason.String()))
		}
	}
}

// counted returns a number and a noun in the right form.
func counted(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return itoa(int64(n)) + " " + noun + "s"
}
