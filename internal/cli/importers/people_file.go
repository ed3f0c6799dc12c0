package importers

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cli/tabular"
	"github.com/openclaw/clawd/internal/cli/trace"
)

// PeopleColumns are the meanings that the columns of a file of people can have.
var PeopleColumns = []string{"person", "team", "budget", "team_budget", "models", "state"}

// peopleHeaders are the keys of the usual headers, the best first. A login comes before a name, which two people can share.
var peopleHeaders = map[string][]string{
	"person": strings.Fields(`person member agent username user login userlogin userprincipalname samaccountname
		email emailaddress emailaddressrequired primaryemail workemail useremail mail name fullname displayname employee employeename`),
	"team":   strings.Fields("team teamname department userdepartment dept group"),
	"models": strings.Fields("models allowedmodels"),
}

const (
	// maxBadRows bounds the errors about one file.
	maxBadRows = 10
	// maxCellBytes bounds the memory for a cell that is read.
	maxCellBytes = 4 << 10
)

// People is a file with a row for each person.
type People struct {
	Lineup wire.Lineup
	Input  trace.Input
	// Lines has the line of each entry of Lineup, by its position in a request, such as members[3].
	Lines map[string]int
	// Disabled and WithoutTeam are the rows that count as absent.
	Disabled, WithoutTeam Skipped
	// Totals are the rows in which a spreadsheet adds up the others.
	Totals Skipped
	// Present has the people of all other rows, also of bad ones. It is nil if a row is unreadable.
	Present []string
}

// peopleFile is People in the making.
type peopleFile struct {
	People
	table              *tabular.Reader
	columns            map[string]int // by meaning
	budget, teamBudget budgetColumn
	teams              map[string]int // the index in Lineup.Teams
	lineOf             map[string]int // by the name of a person, in lower case
	unreadable         bool           // the person of a row is unknown
}

// ReadPeople reads a table. given has the headers that the user has chosen, by their meaning. The error names the first bad rows.
// With an error, only Present of the result is of use.
func ReadPeople(t *tabular.Reader, given map[string]string) (*People, error) {
	f := &peopleFile{table: t, columns: make(map[string]int), teams: make(map[string]int), lineOf: make(map[string]int)}
	f.Lines = make(map[string]int)
	if err := f.readHeader(given); err != nil {
		return new(People), err
	}
	var bad []error
	for len(bad) <= wire.MaxLineup {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if _, isRow := errors.AsType[*tabular.RowError](err); isRow {
			bad = append(bad, err)
			f.unreadable = true
			continue
		}
		if err != nil {
			return new(People), err
		}
		f.Input.Rows++
		if err := f.readRow(&row); err != nil {
			bad = append(bad, fmt.Errorf("line %d: %w", row.Line, err))
		}
		if len(f.Lineup.Members) > wire.MaxLineup {
			return new(People), fmt.Errorf("the file has more than %d people, which is the maximum of a tenant", wire.MaxLineup)
		}
	}
	if f.unreadable || len(bad) > wire.MaxLineup {
		f.Present = nil
	}
	if len(bad) > 0 {
		return &f.People, errors.Join(bad[:min(len(bad), maxBadRows)]...)
	}
	if f.Lineup.Currency == "$" {
		f.Lineup.Currency = "USD"
	}
	return &f.People, nil
}

func (f *peopleFile) readHeader(given map[string]string) error {
	t := f.table
	f.Input.Format = t.Format
	budgets := map[string]*budgetColumn{"budget": &f.budget, "team_budget": &f.teamBudget}
	numbers := new(tabular.Numbers)
	var used []int
	for _, meaning := range PeopleColumns {
		i, err := f.find(meaning, given)
		if err := cmp.Or(err, checkColumn(t, meaning, i, meaning == "person" || meaning == "team", used)); err != nil {
			return err
		}
		if i < 0 {
			continue
		}
		f.columns[meaning] = i
		used = append(used, i)
		from := t.Columns[i]
		if b := budgets[meaning]; b != nil {
			*b = budgetColumn{numbers: numbers, currency: &f.Lineup.Currency}
			if err := b.learn(from, t.Values(i)); err != nil {
				return err
			}
			from += ", per " + cmp.Or(b.period, usualPeriod)
		}
		f.Input.Columns = append(f.Input.Columns, trace.Column{Name: meaning, From: from})
	}
	if _, found := f.columns["budget"]; !found && given["budget"] == "" {
		if err := checkNoBudgetIsIgnored(t, used); err != nil {
			return err
		}
	}
	noteIgnored(&f.Input, t, used)
	return t.Use(used...)
}

// checkColumn returns an error if column i, which is -1 if it is missing, cannot have a meaning.
func checkColumn(t *tabular.Reader, meaning string, i int, required bool, used []int) error {
	switch {
	case i < 0 && required:
		return fmt.Errorf("no column has the %s: name one with --columns %[1]s=NAME; the columns are %s", meaning, t.Names())
	case slices.Contains(used, i):
		return fmt.Errorf("the column %q has two meanings: choose another with --columns %s=NAME", t.Columns[i], meaning)
	}
	return nil
}

func noteIgnored(in *trace.Input, t *tabular.Reader, used []int) {
	var ignored []string
	for i, name := range t.Columns {
		if !slices.Contains(used, i) && name != "" {
			ignored = append(ignored, name)
		}
	}
	if len(ignored) > 0 {
		in.Columns = append(in.Columns, trace.Column{Name: "ignored", From: strings.Join(ignored, ", ")})
	}
}

// find returns the column with a meaning, or -1.
func (f *peopleFile) find(meaning string, given map[string]string) (int, error) {
	switch {
	case given[meaning] == "-":
		return -1, nil
	case given[meaning] != "":
		return f.table.Column(given[meaning])
	case meaning == "state":
		return findState(f.table), nil
	case peopleHeaders[meaning] != nil:
		return f.table.Find(peopleHeaders[meaning]...), nil
	}
	found := -1
	for i, name := range f.table.Columns {
		isGiven := slices.ContainsFunc(PeopleColumns, func(m string) bool { return tabular.Key(given[m]) == tabular.Key(name) })
		if isGiven || budgetMeaning(name) != meaning {
			continue
		}
		if found >= 0 {
			return -1, fmt.Errorf("the columns %q and %q both have budgets: choose one with --columns %s=NAME", f.table.Columns[found], name, meaning)
		}
		found = i
	}
	return found, nil
}

// cellsOf returns the cells of a row by their meaning.
func cellsOf(row *tabular.Row, columns map[string]int) (map[string]string, error) {
	cells := make(map[string]string, len(columns))
	for meaning, i := range columns {
		switch text := row.Fields[i]; {
		case len(text) > maxCellBytes:
			return nil, fmt.Errorf("a cell is longer than %d bytes", maxCellBytes)
		case !utf8.ValidString(text):
			return nil, errors.New("the text is not UTF-8: save the file as CSV UTF-8, or pass its encoding, such as --encoding windows-1252")
		default:
			cells[meaning] = strings.Clone(tabular.Clean(strings.ReplaceAll(text, "\u00a0", " ")))
		}
	}
	return cells, nil
}

func (f *peopleFile) readRow(row *tabular.Row) error {
	cells, err := cellsOf(row, f.columns)
	if err != nil {
		f.unreadable = true
		return err
	}
	skipped, err := f.skips(cells)
	if skipped {
		return nil
	}
	f.Present = append(f.Present, cells["person"])
	if err != nil {
		return err
	}
	m := wire.LineupMember{Name: cells["person"], Team: cells["team"]}
	if err := cmp.Or(checkFiledName("person", m.Name), checkFiledName("team", m.Team)); err != nil {
		return err
	}
	if first := f.lineOf[strings.ToLower(m.Name)]; first != 0 {
		return fmt.Errorf("%q is also in line %d: keep one row for each person", m.Name, first)
	}
	f.lineOf[strings.ToLower(m.Name)] = row.Line
	if m.Budget, err = f.budget.read(cells["budget"]); err != nil {
		return err
	}
	if m.Models, err = readModels(cells["models"]); err != nil {
		return err
	}
	f.Lines[fmt.Sprintf("members[%d]", len(f.Lineup.Members))] = row.Line
	f.Lineup.Members = append(f.Lineup.Members, m)
	return f.addTeam(m.Team, cells["team_budget"], row.Line)
}

// addTeam adds the team of a row. One of its rows is enough to state its budget.
func (f *peopleFile) addTeam(name, budgetCell string, line int) error {
	budget, err := f.teamBudget.read(budgetCell)
	if err != nil {
		return err
	}
	i, known := f.teams[name]
	if !known {
		i = len(f.Lineup.Teams)
		f.teams[name] = i
		f.Lineup.Teams = append(f.Lineup.Teams, wire.LineupTeam{Name: name})
	}
	team, position := &f.Lineup.Teams[i], fmt.Sprintf("teams[%d]", i)
	switch {
	case !known, team.Budget == nil && budget != nil:
		team.Budget = budget
		f.Lines[position] = line
	case budget != nil && *budget != *team.Budget:
		return fmt.Errorf("the team %q has another budget in line %d: state one budget for each team", name, f.Lines[position])
	}
	return nil
}

func checkFiledName(meaning, name string) error {
	switch {
	case name == "":
		return fmt.Errorf("the %s is missing", meaning)
	case isPlaceholder(name):
		return fmt.Errorf("the %s is %q, which stands for a missing value: write a name", meaning, name)
	case strings.ContainsAny(name, "*?\ufffd"): // spreadsheets write ? for a letter that their encoding lacks
		return fmt.Errorf("the %s %q has a wildcard or a lost letter: correct the name, and save the file as CSV UTF-8", meaning, name)
	}
	return nil
}

// isPlaceholder reports whether a cell has the error of a formula, or a word for no value. Nan, Nil and Na are names.
func isPlaceholder(cell string) bool {
	isError := strings.HasPrefix(cell, "#") && strings.HasSuffix(cell, "!")
	return isError || tabular.Missing(cell) && !slices.Contains([]string{"Nan", "nan", "Nil", "nil", "Na", "na"}, cell)
}

// readModels returns nil for an empty cell, which changes nothing.
func readModels(cell string) (models *[]string, err error) {
	list := strings.FieldsFunc(cell, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) })
	switch {
	case len(list) == 0:
	case strings.EqualFold(cell, "all"):
		models = &[]string{}
	case isPlaceholder(cell):
		err = fmt.Errorf("the models are %q: write patterns such as openai/*, or all, or nothing", cell)
	default:
		models = &list
	}
	return models, err
}
