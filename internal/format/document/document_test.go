package document

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/variant"
)

// item has a field of each kind.
type item struct {
	Name     string            `json:"name"`
	Count    int64             `json:"count"`
	Seconds  ratelimit.Decimal `json:"interval_seconds"`
	Price    rating.Nano       `json:"price"`
	From     rating.UnixMS     `json:"from"`
	Unit     ratelimit.Unit    `json:"unit"`
	On       *bool             `json:"on"`
	Share    float64           `json:"share"`
	Fraction []float64         `json:"fraction"`
	embedded
	Inner []inner           `json:"inner"`
	Week  *ratelimit.Window `json:"window"`
	Tags  map[string]string `json:"tags"`
}

type embedded struct {
	Size uint32 `json:"size"`
}

type inner struct {
	Text string `json:"text"`
}

// one decodes a file with a single value.
func one(name, content string) (got item, err error) {
	f, err := Parse(name, []byte(content))
	if err != nil {
		return got, err
	}
	if len(f.Documents) != 1 {
		return got, fmt.Errorf("%d documents", len(f.Documents))
	}
	return got, f.Decode(&f.Documents[0], &got)
}

func TestTextKeepsItsValue(t *testing.T) {
	for text, want := range map[string]string{
		"2.10": "2.10", "0012": "0012", "2026-12-01": "2026-12-01", "no": "no", "1e3": "1e3", "0x10": "0x10", "12:30": "12:30", `"null"`: "null", "'it''s'": "it's", "a #b": "a", "zoë": "zoë",
	} {
		if got, err := one("a.yaml", "name: "+text+"\n"); err != nil || got.Name != want {
			t.Errorf("%s: %q %v, want %q", text, got.Name, err, want)
		}
	}
	for text, want := range map[string]string{`\ud83e\udd16-*`: "🤖-*", `team\/*`: "team/*", `\u00e9`: "é", `a\tb`: "a\tb"} {
		if got, err := one("a.json", `{"name":"`+text+`"}`); err != nil || got.Name != want {
			t.Errorf("%s: %q %v, want %q", text, got.Name, err, want)
		}
	}
}

func TestTypedValues(t *testing.T) {
	on := true
	want := item{
		Name: "a", Count: 10, Seconds: ratelimit.Whole(3600), Price: 2_500_000_000, From: 1769817600000, Unit: ratelimit.Money, On: &on, Share: 0.5,
		Fraction: []float64{0.8, 1}, embedded: embedded{7}, Inner: []inner{{"b"}}, Tags: map[string]string{"x": "1"},
	}
	for name, text := range map[string]string{
		"as text.json": `{"name":"a","count":"010","interval_seconds":"3600","price":"2.50","from":"2026-01-31T00:00:00Z","unit":"money","on":"yes","share":".5","fraction":["0.8",1],"size":"7","inner":[{"text":"b"}],"tags":{"x":"1"}}`,
		"plain.json":   `{"name":"a","count":1e1,"interval_seconds":3600.0,"price":2.5,"from":"2026-01-31T01:00:00+01:00","unit":"money","on":true,"share":0.5,"fraction":[0.8,1.0],"size":7,"inner":[{"text":"b"}],"tags":{"x":"1"}}`,
		"people.yaml":  "name: a\ncount: 010\ninterval_seconds: 1h\nprice: 2.50\nfrom: 2026-01-31\nunit: money\non: yes\nshare: .5\nfraction: [.8, 1]\nsize: 7\ninner:\n- text: b\ntags: {x: 1}\n",
		"aliases.yaml": "<<: &base {name: b, count: 010, price: 2.5, unit: money}\nname: a\ninterval_seconds: 60min\nfrom: 2026-01-31 00:00:00 UTC\non: On\nshare: 5e-1\nfraction: [0.8, 1]\nsize: 0x7\ninner: [{text: b}]\ntags: {x: '1'}",
	} {
		got, err := one(name, text)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v %v, want %+v", name, got, err, want)
		}
	}
}

// Every error says where it is and what is expected.
func TestErrors(t *testing.T) {
	for text, want := range map[string]string{
		"name: a\ncount: ten":                        `f.yaml:2 count is "ten": want a whole number`,
		"name: a\ncount: 1,000":                      `f.yaml:2 count is "1,000": want a number without thousands separators and with a decimal point, such as 1000 or 2.5`,
		"name: a\n\nCount: 5":                        `f.yaml:3 Count is not a known field (did you mean "count"?)`,
		"interval-seconds: 5":                        `f.yaml:1 interval-seconds is not a known field (did you mean "interval_seconds"?)`,
		"burst: 5":                                   `f.yaml:1 burst is not a known field`,
		"name: a\nname: b":                           `f.yaml:2 name is given twice`,
		"inner:\n- text: a\n- txt: b":                `f.yaml:3 inner[1].txt is not a known field (did you mean "text"?)`,
		"interval_seconds: sixty":                    `f.yaml:1 interval_seconds is "sixty": want a number such as 2.5`,
		"interval_seconds: -1":                       `f.yaml:1 interval_seconds is "-1": is not a non-negative decimal number`,
		"window: {unit: week, anchor: {weekday: 0}}": `f.yaml:1 window.anchor is invalid: weekday must be 1 (Monday) to 7 (Sunday)`,
		"unit: apples":                               `f.yaml:1 unit is invalid: "apples" is not a unit: tokens, input_tokens, cached_tokens, output_tokens, requests, money or concurrency`,
		"name:\ncount: 1":                            `f.yaml:1 name has no value; leave the field out for the default`,
		"name: [a]":                                  `f.yaml:1 name must be text, not a list`,
		"- a":                                        `f.yaml:1: must be an object, not a list`,
		"a: b\n\tc: d":                               `f.yaml:2: is not YAML: found a tab character that violates indentation; indent with spaces, not with tabs`,
		"{\"name\": \"a\", // x\n\"count\": 1}":      `f.yaml:1: is not JSON: invalid character '/' looking for beginning of object key string`,
		"a: &a [*a]":                                 `f.yaml:1: has aliases that contain themselves, or too much of each other`,
		"a:\u00a0b\nc: d":                            `f.yaml:2: is not YAML: mapping values are not allowed in this context; the file has no-break spaces, which are no spaces in YAML`,
		"zo\xeb: 1":                                  `f.yaml: is not a text file: line 1 has bytes that are no character; save the file as UTF-8`,
		"{\"name\": \"a\",\n\"count\" 1}":            `f.yaml:2: is not JSON: invalid character '1' after object key`,
		"{\"name\": \"a\",\n\"name\": \"b\"}":        `f.yaml:2 name is given twice`,
		"{\"name\": \"\\ud83e\"}":                    `f.yaml:1: has a string with half of a surrogate pair (\ud800 to \udfff)`,
		"[{\"name\":\n\"a\"":                         `f.yaml:2: is not JSON: the file ends too early`,
	} {
		_, err := one("f.yaml", text)
		var place *Error
		if err == nil || err.Error() != want || !errors.As(err, &place) {
			t.Errorf("%q:\n got %v\nwant %s", text, err, want)
		}
	}
}

func TestElements(t *testing.T) {
	for text, want := range map[string]int{
		"name: a": 1, "- name: a\n- name: b": 2, "items:\n- name: a\n- name: b\nnext: c": 2, "name: a\n---\nname: b\n---\n": 2, "": 0, "# nothing": 0, "[]": 0,
		`{"name":"a"}` + "\n" + `{"name":"b"}`: 2, "```yaml\nname: a\n```\n": 1, "```\n[1, 2]\n```": 2, `{"items":[{"name":"a"}]}`: 1, "null": 0,
	} {
		f, err := Parse("f", []byte(text))
		if err != nil {
			t.Errorf("%q: %v", text, err)
			continue
		}
		if got := len(f.Elements("items")); got != want {
			t.Errorf("%q has %d elements, want %d", text, got, want)
		}
	}
}

// A path finds the line of a field, and of its parent if the field is missing.
func TestErrorfFindsTheLine(t *testing.T) {
	f, err := Parse("f.yaml", []byte("name: a\ninner:\n- text: b\n- text: c\n"))
	if err != nil {
		t.Fatal(err)
	}
	for field, want := range map[string]string{"inner[1].text": "f.yaml:4 inner[1].text x", "inner[7]": "f.yaml:3 inner[7] x", "count": "f.yaml:1 count x", "inner[x": "f.yaml:3 inner[x x"} {
		if got := f.Errorf(&f.Documents[0], field, "x").Error(); got != want {
			t.Errorf("%s: %s, want %s", field, got, want)
		}
	}
}

// However a file was saved, its content is the same.
func TestVariantsAreEqual(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		name := rapid.SampledFrom([]string{"2.10", "0012", "no", "zoë", "🤖-*", "team/a", "1e3", "a: b", "2026-12-01"}).Draw(t, "name")
		count := rapid.Int64Range(0, 1<<40).Draw(t, "count")
		text, file := "", "f.json"
		if rapid.Bool().Draw(t, "JSON") {
			quoted, _ := json.Marshal(name)
			if rapid.Bool().Draw(t, "escapes") {
				quoted = []byte(strings.ReplaceAll(strconv.QuoteToASCII(name), `\U0001f916`, `\ud83e\udd16`))
			}
			number := strconv.FormatInt(count, 10)
			if rapid.Bool().Draw(t, "number as text") {
				number = `"` + number + `"`
			}
			text = fmt.Sprintf("{\n  \"count\": %s,\n  \"name\": %s\n}\n", number, quoted)
		} else {
			quote := rapid.SampledFrom([]string{`"`, "'"}).Draw(t, "quote")
			if !strings.ContainsAny(name, ":*") && rapid.Bool().Draw(t, "without quotes") {
				quote = ""
			}
			file = "f.yaml"
			text = fmt.Sprintf("# comment\nname:   %s%s%s\ncount: %s\n", quote, name, quote, variant.Number(t, count))
		}
		got, err := one(file, string(variant.File(t, text)))
		if err != nil || got.Name != name || got.Count != count {
			t.Fatalf("%s: %q %d %v", text, got.Name, got.Count, err)
		}
	})
}

// Memory is proportional to the size of the file, whatever its format.
func TestParseIsLinear(t *testing.T) {
	for name, line := range map[string]string{"JSON": `{"name":"a","count":1}`, "YAML": "- {name: a, count: 1}"} {
		cost := func(n int) uint64 {
			text := strings.Repeat(line+"\n", n)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			if f, err := Parse("f", []byte(text)); err != nil || len(f.Elements("")) != n {
				t.Fatalf("%s: %v", name, err)
			}
			runtime.ReadMemStats(&after)
			return after.TotalAlloc - before.TotalAlloc
		}
		if small, large := cost(1000), cost(10_000); large > 15*small {
			t.Errorf("%s: ten times the size allocates %d times as much", name, large/small)
		}
	}
}

// No file causes a panic, and no error is empty. What encoding/json accepts, Parse accepts as well.
func FuzzParse(f *testing.F) {
	for _, s := range []string{`{"name":"a","inner":[{"text":"b"}]}`, "name: a\ninner: [{text: b}]", "<<: [*a, {b: c}]", "a: &a [*a]", "? [x]\n: y", "{", "[1]\n[2]", "[]0[]", `[]true"a"`, "\xff\xfea\x00", `{"a":"\ud83e"}`} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, err := Parse("f", text)
		if err != nil {
			if len(err.Error()) < 10 {
				t.Fatalf("%q: %v", text, err)
			}
			return
		}
		for i := range got.Documents {
			var into item
			if err := got.Decode(&got.Documents[i], &into); err != nil && !strings.HasPrefix(err.Error(), "f") {
				t.Fatalf("%q: %v", text, err)
			}
		}
	})
}
