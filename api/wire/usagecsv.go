package wire

import (
	"cmp"
	"encoding/csv"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/openclaw/clawd/rating"
)

// WriteCSV writes the items of a statement that is grouped by groupBy, such as "day,tag". Parent, session and tag follow the other
// columns, so that these keep their positions. A statement by team or by provider has the columns of WriteTable.
func (s *Statement) WriteCSV(w io.Writer, groupBy string) error {
	return s.writeCSV(w, groupBy, s.layout())
}

// csvLayout says which of the optional parts a file has.
type csvLayout struct{ header, incomplete, units bool }

// layout returns the parts that a whole statement needs. An empty amount says that all of an item has
// no price, so only partial amounts need the column incomplete.
func (s *Statement) layout() csvLayout {
	return csvLayout{
		header:     true,
		incomplete: slices.ContainsFunc(s.Items, func(it StatementItem) bool { return it.Incomplete }),
		units:      slices.ContainsFunc(s.Items, func(it StatementItem) bool { return rating.CountsUnits(it.Model) }),
	}
}

// withUnits appends the cell of the last column, if the file has that column.
func (l csvLayout) withUnits(cells []string, it *StatementItem) []string {
	switch {
	case !l.units:
		return cells
	case it == nil:
		return append(cells, "units")
	case rating.CountsUnits(it.Model):
		return append(cells, strconv.FormatUint(it.Count(), 10))
	}
	return append(cells, "")
}

func (s *Statement) writeCSV(w io.Writer, groupBy string, l csvLayout) error {
	if by := strings.Split(groupBy, ","); slices.Contains(by, "team") || slices.Contains(by, "provider") {
		return s.writeTable(w, by, l)
	}
	header := []string{
		"agent", "day", "model", "requests", "input_tokens", "cached_input_tokens", "output_tokens", "reasoning_tokens", "amount", "currency",
	}
	labels := slices.DeleteFunc(strings.Split(groupBy, ","), func(by string) bool { return by == "" || slices.Contains(header, by) })
	header = append(header, labels...)
	if l.incomplete {
		header = append(header, "incomplete")
	}
	out := csv.NewWriter(w)
	if l.header {
		_ = out.Write(l.withUnits(header, nil)) // out keeps the error
	}
	n := func(v uint64) string { return strconv.FormatUint(v, 10) }
	for i := range s.Items {
		it := &s.Items[i]
		amount, currency := "", ""
		if it.Amount != nil {
			amount, currency = it.Amount.String(), s.Currency
		}
		cells := []string{
			textCell(cmp.Or(it.Agent, s.Agent)), it.Day, textCell(it.Model), n(it.Requests), n(it.InputTokens),
			n(it.CachedInputTokens), n(it.OutputTokens), n(it.ReasoningTokens), amount, currency,
		}
		for _, label := range labels {
			cells = append(cells, textCell(it.Dimension(label)))
		}
		if l.incomplete {
			cells = append(cells, strconv.FormatBool(it.Incomplete))
		}
		_ = out.Write(l.withUnits(cells, it))
	}
	out.Flush()
	return out.Error()
}

// WriteTable writes the items as CSV for a spreadsheet, as the console does: first the dimensions, then the quantities and the amount. The
// column incomplete says which amounts lack usage without a price.
func (s *Statement) WriteTable(w io.Writer, dimensions []string) error {
	return s.writeTable(w, dimensions, s.layout())
}

func (s *Statement) writeTable(w io.Writer, dimensions []string, l csvLayout) error {
	out := csv.NewWriter(w)
	if l.header {
		header := slices.Concat(dimensions, []string{
			"requests", "input_tokens", "cached_input_tokens", "output_tokens", "reasoning_tokens", "amount", "currency", "incomplete",
		})
		_ = out.Write(l.withUnits(header, nil)) // out keeps the error
	}
	for i := range s.Items {
		it := &s.Items[i]
		var cells []string
		for _, name := range dimensions {
			cells = append(cells, textCell(it.Dimension(name)))
		}
		for _, n := range []uint64{it.Requests, it.InputTokens, it.CachedInputTokens, it.OutputTokens, it.ReasoningTokens} {
			cells = append(cells, strconv.FormatUint(n, 10))
		}
		amount := ""
		if it.Amount != nil {
			amount = it.Amount.String()
		}
		cells = append(cells, amount, s.Currency, strconv.FormatBool(it.Amount == nil || it.Incomplete || it.Excessive))
		_ = out.Write(l.withUnits(cells, it))
	}
	out.Flush()
	return out.Error()
}

// WriteCSV is as for the statement of an agent.
func (s *TenantStatement) WriteCSV(w io.Writer, groupBy string) error {
	return (&Statement{Currency: s.Currency, Items: s.Items}).WriteCSV(w, groupBy)
}

// WriteCSVPage is WriteCSV for one of several pages of a file. It has all columns that a later page may
// need.
func (s *TenantStatement) WriteCSVPage(w io.Writer, groupBy string, withHeader bool) error {
	l := csvLayout{header: withHeader, incomplete: true, units: slices.Contains(strings.Split(groupBy, ","), "model")}
	return (&Statement{Currency: s.Currency, Items: s.Items}).writeCSV(w, groupBy, l)
}

// textCell returns the cell for a name. A spreadsheet evaluates cells that begin like a formula; the added quote prevents
// that and is not shown.
func textCell(name string) string {
	if first, _ := utf8.DecodeRuneInString(name); strings.ContainsRune("=+-@＝＋－＠", first) {
		return "'" + name
	}
	return name
}
