package importers

import (
	"fmt"
	"math/big"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/internal/cli/tabular"
	"github.com/openclaw/clawd/rating"
)

// firstEvent reads the first row of a file, and says how the columns were read.
func firstEvent(text string, columns map[string]string) (e filedEvent, said string, err error) {
	table, err := tabular.New(strings.NewReader(text), tabular.Options{})
	if err != nil {
		return e, "", err
	}
	u, err := NewUsageFile(table, UsageFormat{Columns: columns})
	if err != nil {
		return e, "", err
	}
	e, err = u.next()
	return e, fmt.Sprint(u.describe()), err
}

func TestOnlyCertainCostsAreReadByThemselves(t *testing.T) {
	for text, want := range map[string]rating.Cost{
		"generation_id,created_at,tokens_prompt,model_permaslug,user,cost_total,byok_usage_inference\ng,1798243200,5,m,a,0.05,1\n": {
			Amount: 1_050_000_000, Currency: "USD", UnlessPriced: true,
		},
		`{"time":1798243200,"agent":"a","model":"m","input_tokens":5,"cost":{"amount":"2","currency":"EUR"}}`: {Amount: 2e9, Currency: "EUR"},
		"time,agent,model,input_tokens,cost_usd\n1798243200,a,m,5,2\n":                                        {},
	} {
		if e, said, err := firstEvent(text, nil); err != nil || e.Cost != want || !strings.Contains(said, "{cost ") {
			t.Errorf("%s: %+v, %v; %s", text, e.Cost, err, said)
		}
	}
}

// Wherever a file states the unit and the currency of a cost, the amount is right. If they contradict each other, are missing
// or are not understood, the file or the row is refused.
func TestCostsAreRightOrRefused(t *testing.T) {
	type word struct{ text, currency string }
	rapid.Check(t, func(t *rapid.T) {
		header := rapid.SampledFrom([]word{
			{"", ""},
			{"usd", "USD"},
			{"(€)", "EUR"},
			{"in GBP", "GBP"},
			{"cents", ""},
			{"euro cents", "EUR"},
			{"micros", "?"},
			{"per 1M", "?"},
			{"credits", "?"},
			{"input", "?"},
		}).Draw(t, "header")
		field := rapid.SampledFrom([]word{{"%s", ""}, {"€%s", "EUR"}, {"%s USD", "USD"}, {"-%s", "?"}, {"%s k", "?"}}).Draw(t, "field")
		column := rapid.SampledFrom([]word{{"", ""}, {"usd", "USD"}, {"EUR", "EUR"}}).Draw(t, "column")
		want := rating.Cost{Amount: rating.Nano(rapid.Int64Range(1, 1e13).Draw(t, "amount"))}
		written, cents := big.NewRat(int64(want.Amount), 1e9), strings.Contains(header.text, "cents")
		if cents {
			written.Mul(written, big.NewRat(100, 1))
		}
		valid := !cents || field.currency == ""
		for _, w := range []word{header, field, column} {
			valid = valid && w.currency != "?" && (w.currency == "" || want.Currency == "" || w.currency == want.Currency)
			if w.currency != "" {
				want.Currency = w.currency
			}
		}
		name := strings.TrimSpace(rapid.SampledFrom([]string{"cost", "Total Cost", "spend"}).Draw(t, "name") + " " + header.text)
		text := fmt.Sprintf("time,agent,model,input_tokens,%s,currency\n1798243200,a,m,5,"+field.text+",%s\n", name, written.FloatString(9), column.text)
		e, _, err := firstEvent(text, map[string]string{"cost": name})
		if valid = valid && want.Currency != ""; valid != (err == nil) || valid && e.Cost != want {
			t.Fatalf("%s%+v, %v; want %+v, valid: %t", text, e.Cost, err, want, valid)
		}
	})
}

// However a file names, orders and spells its columns, all tokens are counted, or the import refuses the row or names the column.
func TestImportReadsOrReportsEachTokenColumn(t *testing.T) {
	layouts := []struct {
		input, cached, output string
		beside                bool // the input does not contain the cached tokens
	}{
		{"input_tokens", "cached_input_tokens", "output_tokens", false},
		{"prompt_tokens", "cached_tokens", "completion_tokens", false},
		{"tokens_prompt", "tokens_cached", "tokens_completion", false},
		{"input_tokens", "cache_read_input_tokens", "output_tokens", true},
		{"usage_input_tokens_no_cache", "usage_input_tokens_cache_read", "usage_output_tokens", true},
	}
	rapid.Check(t, func(t *rapid.T) {
		l, tokens := rapid.SampledFrom(layouts).Draw(t, "layout"), rapid.Uint64Range(0, 1e9)
		want := rating.Usage{CachedInputTokens: tokens.Draw(t, "cached"), OutputTokens: tokens.Draw(t, "output")}
		input := tokens.Draw(t, "uncached")
		want.InputTokens = input + want.CachedInputTokens
		if !l.beside {
			input = want.InputTokens
		}
		number := rapid.SampledFrom([]string{"%d", "%d.0", " %d "}).Draw(t, "number")
		fields := [][2]string{
			{l.input, fmt.Sprintf(number, input)},
			{l.cached, fmt.Sprintf(number, want.CachedInputTokens)},
			{l.output, fmt.Sprintf(number, want.OutputTokens)},
			{"time", "1798243200"},
			{"agent", "a"},
			{"model", "m"},
		}
		spoiled, fault := &fields[rapid.IntRange(0, 2).Draw(t, "column")], rapid.SampledFrom([]string{"", "", "name", "value"}).Draw(t, "fault")
		switch fault {
		case "name":
			spoiled[0] = "net_" + spoiled[0]
		case "value":
			spoiled[1] = rapid.SampledFrom([]string{"n/a", "NaN", "-5", "1.5", "many", "1e99"}).Draw(t, "value")
		}
		style := rapid.SampledFrom([]func(string) string{
			strings.ToLower, strings.ToUpper, func(s string) string { return strings.ReplaceAll(s, "_", " ") },
		}).Draw(t, "style")
		var header, row []string
		for _, f := range rapid.Permutation(fields).Draw(t, "order") {
			header, row = append(header, style(f[0])), append(row, f[1])
		}
		separator := rapid.SampledFrom([]string{",", ";", "\t"}).Draw(t, "separator")
		text := strings.Join(header, separator) + "\n" + strings.Join(row, separator) + "\n"
		e, said, err := firstEvent(text, nil)
		if fault == "" && (err != nil || e.Usage != want) || fault == "value" && err == nil ||
			fault == "name" && err == nil && !strings.Contains(said, "{unused "+style(spoiled[0])) {
			t.Fatalf("%s%+v, %v, %s; want %+v", text, e.Usage, err, said, want)
		}
	})
}
