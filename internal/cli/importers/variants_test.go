package importers

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/test/variant"
)

// savedTable returns a table as CSV or JSON Lines, with its columns in any order.
func savedTable(t *rapid.T, header []string, rows ...[]string) string {
	order := rapid.Permutation(header).Draw(t, "columns")
	separator := rapid.SampledFrom([]string{",", ";", "\t", "JSON"}).Draw(t, "separator")
	var lines []string
	if separator != "JSON" {
		lines = append(lines, variant.Case(t, strings.Join(order, separator)))
	}
	for _, row := range rows {
		var cells, members []string
		for _, name := range order {
			value := row[slices.Index(header, name)]
			cells, members = append(cells, value), append(members, fmt.Sprintf("%q: %q", name, value))
		}
		if separator == "JSON" {
			lines = append(lines, "{"+strings.Join(members, ", ")+"}")
		} else {
			lines = append(lines, strings.Join(cells, separator))
		}
	}
	return string(variant.File(t, strings.Join(lines, "\n")))
}

func TestPricesInEveryForm(t *testing.T) {
	clean, err := pricesOf("- {model: a, input_per_million: 2.5, output_per_million: 10}\n- {model: '007', input_per_million: 0.15, output_per_million: 3}")
	if err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, func(t *rapid.T) {
		text := savedTable(t, []string{"model", "input_per_million", "output_per_million"},
			[]string{"a", "2.50", variant.Number(t, 10)}, []string{"007", "1.5e-1", variant.Number(t, 3)})
		if got, err := pricesOf(text); err != nil || amountsText(got) != amountsText(clean) {
			t.Fatalf("%q: %+v, %v", text, got, err)
		}
	})
}

// The derived ID is the same, too, so an import of the file in another form counts nothing twice.
func TestUsageInEveryForm(t *testing.T) {
	clean, _, err := eventsOf("time,agent,model,input_tokens\n2026-11-20T10:00:00Z,zo\u00eb,007,1200\n")
	if err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, func(t *rapid.T) {
		at := rapid.SampledFrom([]string{"2026-11-20 10:00:00", "2026-11-20T12:00:00+02:00", "1795168800", "1795168800000000"}).Draw(t, "time")
		agent := rapid.SampledFrom([]string{"zo\u00eb", "zoe\u0308"}).Draw(t, "agent")
		text := savedTable(t, []string{"time", "agent", "model", "input_tokens"}, []string{at, agent, "007", variant.Number(t, 1200)})
		if got, _, err := eventsOf(text); err != nil || len(got) != 1 || got[0].UsageEvent != clean[0].UsageEvent {
			t.Fatalf("%q: %+v, %v", text, got, err)
		}
	})
}

// A row counts in full even if the first thousand rows lack its columns.
func TestUsageColumnsThatBeginLate(t *testing.T) {
	const call = `{"time":1795168800,"agent":"a","model":"m","usage":{%s}}` + "\n"
	calls := strings.Repeat(fmt.Sprintf(call, `"prompt_tokens":1`), 1001)
	for column, text := range map[string]string{
		"cached_tokens": "time,agent,model,input_tokens,cached_tokens,output_tokens\n" + strings.Repeat("1795168800,a,m,1,,\n", 1001) + "1795168800,a,m,10,4,5\n",
		"usage.input_tokens_details.cached_tokens": calls + fmt.Sprintf(call, `"input_tokens":10,"input_tokens_details":{"cached_tokens":4},"output_tokens":5`),
		"usage.cache_read_input_tokens":            calls + fmt.Sprintf(call, `"input_tokens":6,"cache_read_input_tokens":4,"output_tokens":5`),
	} {
		got, columns, err := eventsOf(text)
		if err != nil {
			t.Fatal(column, err)
		}
		if e := got[1001]; e.InputTokens != 10 || e.CachedInputTokens != 4 || e.OutputTokens != 5 || !strings.Contains(columns, column) {
			t.Errorf("%s: %+v from %s", column, e.Usage, columns)
		}
	}
}

func TestInterruptedImportFails(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	i := &UsageImport{Line: progress.New(io.Discard), Dry: true}
	if _, err := i.Run(ctx, usageFileOf(t, "time,agent,model,input_tokens\n1795168800,a,m,5\n")); err == nil || !strings.Contains(err.Error(), "interrupted") {
		t.Error(err)
	}
}
