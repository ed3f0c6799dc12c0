package importers

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cli/tabular"
	"github.com/openclaw/clawd/internal/cli/trace"
	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/ratelimit"
)

// AssignmentColumns are the fixed columns of a file of assignments. Any further column names a limit.
var AssignmentColumns = []string{"agent", "policy", "month_start", "period_start"}

// assignmentHeaders are the keys of the usual headers, the best first. The start of a period has none, and is read only
// on request: many exports of billing systems have such a column, and reading it would give customers a new month.
var assignmentHeaders = map[string][]string{
	"agent":       strings.Fields("agent customerid customer accountid account userid user id"),
	"policy":      strings.Fields("policy plan planname tier"),
	"month_start": strings.Fields("monthstart billingday"),
}

// limitHeader needs the word "limit", because an export may have the usage under a limit's bare name.
var limitHeader = regexp.MustCompile(`(?i)^(?:limits?[ :._-]+(.+)|(.+?)[ _-]+limit)$`)

// roundedID is how spreadsheets save a long number, and data frames any number.
var roundedID = regexp.MustCompile(`^(\d([.,]\d+)?E\+\d+|\d+[.,]0+)$`)

// maxAssignmentRows is the number of assignments that a tenant can have.
const maxAssignmentRows = 1_000_000

// AssignmentRow is what a file states about one agent.
type AssignmentRow struct {
	Line   int
	Agent  string
	Policy string // "" ends the assignment

	monthStart  *int
	periodStart string
	limits      map[string]*ratelimit.Quantity // by the header's spelling of the name; nil removes the amount
}

// AssignmentFile is a file with a row for each agent.
type AssignmentFile struct {
	Rows   []AssignmentRow
	Input  trace.Input
	Totals Skipped

	columns map[string]int // by meaning, or by "limit " and a name
	limits  []string
	numbers tabular.Numbers
	dates   tabular.Instants
	lineOf  map[string]int // by agent
}

// ReadAssignments reads a table. given has the headers that the user has chosen, by their meaning.
// dates has what the user has stated about the dates. The error names the first bad rows.
func ReadAssignments(t *tabular.Reader, given map[string]string, dates tabular.Instants) (*AssignmentFile, error) {
	f := &AssignmentFile{dates: dates, columns: make(map[string]int), lineOf: make(map[string]int)}
	if err := f.readHeader(t, given); err != nil {
		return nil, err
	}
	var bad []error
	for len(bad) < maxBadRows {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if _, isRow := errors.AsType[*tabular.RowError](err); isRow {
			bad = append(bad, err)
			continue
		}
		if err != nil {
			return nil, err
		}
		f.Input.Rows++
		if err := f.readRow(&row); err != nil {
			bad = append(bad, fmt.Errorf("line %d: %w", row.Line, err))
			if _, isUnclear := errors.AsType[*tabular.AmbiguousError](err); isUnclear {
				break // The other rows need the same remedy.
			}
		}
		if len(f.Rows) > maxAssignmentRows {
			return nil, fmt.Errorf("the file has more than %d agents, which is the maximum of a tenant", maxAssignmentRows)
		}
	}
	return f, errors.Join(bad...)
}

func (f *AssignmentFile) readHeader(t *tabular.Reader, given map[string]string) (err error) {
	f.Input.Format = t.Format
	var used []int
	use := func(meaning string, i int) {
		f.columns[meaning] = i
		f.Input.Columns = append(f.Input.Columns, trace.Column{Name: meaning, From: t.Columns[i]})
		used = append(used, i)
	}
	for _, meaning := range AssignmentColumns {
		i := t.Find(assignmentHeaders[meaning]...)
		if name := given[meaning]; name == "-" {
			i = -1
		} else if name != "" {
			i, err = t.Column(name)
		}
		if err := cmp.Or(err, checkColumn(t, meaning, i, meaning == "agent" || meaning == "policy", used)); err != nil {
			return err
		}
		if i >= 0 {
			use(meaning, i)
		}
	}
	for i, header := range t.Columns {
		match := limitHeader.FindStringSubmatch(tabular.Clean(strings.ReplaceAll(header, "\u00a0", " ")))
		if match == nil || slices.Contains(used, i) {
			continue
		}
		name := match[1] + match[2]
		if slices.ContainsFunc(f.limits, func(other string) bool { return tabular.Key(other) == tabular.Key(name) }) {
			return fmt.Errorf("two columns have amounts of the limit %q: keep one", name)
		}
		f.limits = append(f.limits, name)
		f.numbers.Learn(t.Values(i))
		use("limit "+name, i)
	}
	if i, found := f.columns["period_start"]; found {
		// Each row reports its own bad date, with its line.
		_ = f.dates.Learn(t.Columns[i], slices.DeleteFunc(t.Values(i), isNone))
	}
	noteIgnored(&f.Input, t, used)
	return t.Use(used...)
}

func isNone(cell string) bool { return strings.EqualFold(cell, "none") }

func (f *AssignmentFile) readRow(row *tabular.Row) error {
	cells, err := cellsOf(row, f.columns)
	if err != nil {
		return err
	}
	r := AssignmentRow{Line: row.Line, Agent: cells["agent"], Policy: cells["policy"]}
	switch {
	case isTotal(r.Agent, r.Policy):
		f.Totals.add(r.Agent)
		return nil
	case isNone(r.Policy):
		r.Policy = ""
	case r.Policy == "":
		return errors.New("the policy is missing: name one, or write none to end the assignment")
	}
	if err := checkFiledName("agent", r.Agent); err != nil {
		return err
	}
	if roundedID.MatchString(r.Agent) {
		return fmt.Errorf("the agent %q is a number that a spreadsheet has rewritten: format the column as text", r.Agent)
	}
	if first := f.lineOf[r.Agent]; first != 0 {
		return fmt.Errorf("%q is also in line %d: keep one row for each agent", r.Agent, first)
	}
	f.lineOf[r.Agent] = row.Line
	if err := cmp.Or(f.readMonthStart(&r, cells["month_start"]), f.readPeriodStart(&r, cells["period_start"]), f.readLimits(&r, cells)); err != nil {
		return err
	}
	f.Rows = append(f.Rows, r)
	return nil
}

func (f *AssignmentFile) readMonthStart(r *AssignmentRow, cell string) error {
	if cell == "" {
		return nil
	}
	r.monthStart = new(0)
	if isNone(cell) {
		return nil
	}
	day, err := f.numbers.Whole(cell)
	if err != nil || day < 1 || day > 31 {
		return fmt.Errorf("the month starts on %q: write a day from 1 to 31", cell)
	}
	*r.monthStart = int(day)
	return nil
}

func (f *AssignmentFile) readPeriodStart(r *AssignmentRow, cell string) (err error) {
	if cell == "" || isNone(cell) {
		return nil
	}
	r.periodStart, err = f.dates.Day(cell)
	if _, isUnclear := errors.AsType[*tabular.AmbiguousError](err); isUnclear || err == nil {
		return err
	}
	return fmt.Errorf("the period starts on %q: write a date such as 2027-03-05, or leave period_start out of --columns", cell)
}

func (f *AssignmentFile) readLimits(r *AssignmentRow, cells map[string]string) error {
	for _, name := range f.limits {
		cell := cells["limit "+name]
		if cell == "" {
			continue
		}
		if r.limits == nil {
			r.limits = make(map[string]*ratelimit.Quantity)
		}
		if isNone(cell) {
			r.limits[name] = nil
			continue
		}
		number, err := f.numbers.Decimal(cell)
		number, errNumber := literal.Number(number)
		amount, errAmount := ratelimit.ParseQuantity(number)
		if err := cmp.Or(err, errNumber, errAmount); err != nil {
			return fmt.Errorf("the limit %q: %w: write a plain number such as 5000 or 12.50", name, err)
		}
		r.limits[name] = &amount
	}
	return nil
}

// Over returns the assignment that results from a row. have is the agent's present assignment, and
// p is the row's policy. What the row does not state stays, but amounts end with their policy.
func (r *AssignmentRow) Over(have *wire.Assignment, p *ratelimit.Policy) wire.Assignment {
	next := wire.Assignment{Agent: r.Agent, Policy: p.Name, PeriodStart: r.periodStart}
	// With a date, the node chooses the day.
	if _, err := ratelimit.NewAssignment(p, nil, have.MonthStart); err == nil && r.periodStart == "" {
		next.MonthStart = have.MonthStart
	}
	if r.monthStart != nil {
		next.MonthStart = *r.monthStart
	}
	next.Limits = make(map[string]ratelimit.Quantity)
	if have.Policy == p.Name {
		maps.Copy(next.Limits, have.Limits)
	}
	for header, amount := range r.limits {
		if amount == nil {
			delete(next.Limits, limitName(p, header))
		} else {
			next.Limits[limitName(p, header)] = *amount
		}
	}
	return next
}

// limitName returns the policy's spelling of a name, because spreadsheets capitalise their headers.
func limitName(p *ratelimit.Policy, header string) string {
	names := []string{ratelimit.CapacityName}
	for i := range p.Limits {
		names = append(names, p.Limits[i].Name)
	}
	i := slices.IndexFunc(names, func(name string) bool { return tabular.Key(name) == tabular.Key(header) })
	if i < 0 || slices.Contains(names, header) {
		return header
	}
	return names[i]
}
