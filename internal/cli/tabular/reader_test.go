package tabular

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"
)

// readAll returns the rows as text, and the reasons of skipped ones.
func readAll(text string, o Options) (t *Reader, rows []string, skipped Skipped, err error) {
	if t, err = New(strings.NewReader(text), o); err != nil {
		return t, nil, skipped, err
	}
	for {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			return t, rows, skipped, nil
		}
		if err != nil {
			if err := skipped.AddError(err); err != nil {
				return t, rows, skipped, err
			}
			continue
		}
		rows = append(rows, fmt.Sprint(row.Line, " ", strings.Join(row.Fields, "|")))
	}
}

func TestRead(t *testing.T) {
	for name, c := range map[string]struct {
		text, format string
		columns      []string
		rows         []string
	}{
		"titles and empty rows": {
			"Usage report;;\nof November 2026;;\n\ntime;agent;cost\n;;\n1;a;0,5\n2;b;1,5\n", "CSV separated by semicolons",
			[]string{"time", "agent", "cost"},
			[]string{"6 1|a|0,5", "7 2|b|1,5"},
		},
		"decimal commas are not separators": {"a;b\n1,5;2,5\n1,5;2,5\n", "CSV separated by semicolons", []string{"a", "b"}, []string{"2 1,5|2,5", "3 1,5|2,5"}},
		"empty tabs":                        {"a\tb\tc\n1\t\t3\n\t\t4\n", "CSV separated by tabs", []string{"a", "b", "c"}, []string{"2 1||3", "3 ||4"}},
		"columns of a spreadsheet":          {"a,b,,,\n1,2,,,\n3,,,,\n", "CSV", []string{"a", "b"}, []string{"2 1|2", "3 3|"}},
		"one column":                        {"time\n1\n2\n", "CSV", []string{"time"}, []string{"2 1", "3 2"}},
		"joined files":                      {"a,b\n1,2\na,b\n3,4\n", "CSV", []string{"a", "b"}, []string{"2 1|2", "4 3|4"}},
		"old line ends":                     {"a,b\r1,2\r3,4\r", "CSV", []string{"a", "b"}, []string{"2 1|2", "3 3|4"}},
		"text with line ends":               {"a,b\n\"x\ny\",2\n3,4\n", "CSV", []string{"a", "b"}, []string{"2 x\ny|2", "4 3|4"}},
		"lines": {
			"{\"a\":1,\"b\":{\"c\":\"x\\u0041\"}}\n\n{\"b\":{\"c\":null},\"a\":\"2\",\"list\":[{\"a\":5}]}\n", "JSON Lines",
			[]string{"a", "b.c"},
			[]string{"1 1|xA", "3 2|"},
		},
		"list":           {"[\n {\"a\": 1},\n {\"a\": 2}\n]\n", "JSON Lines", []string{"a"}, []string{"2 1", "3 2"}},
		"list in a line": {`[{"a":1},{"a":2}]`, "JSON", []string{"a"}, []string{"1 1", "1 2"}},
		"pretty":         {"[\n {\n  \"a\": 1\n },\n {\n  \"a\": \"}\"\n }\n]", "JSON", []string{"a"}, []string{"2 1", "5 }"}},
		"page":           {`{"object":"list","data":[{"a":1},{"a":2}],"next":"x"}`, `JSON, the list "data"`, []string{"a"}, []string{"1 1", "1 2"}},
		"one object":     {`{"a":1,"tags":["x"]}`, "JSON Lines", []string{"a"}, []string{"1 1"}},
		"nginx": {
			`192.0.2.1 - - [20/Nov/2026:10:00:00 +0000] "GET / HTTP/1.1" 200 12 "-" "a \"b\" c"` + "\n" +
				`www.example.com:443 192.0.2.2 - jane doe [20/Nov/2026:10:00:00 +0000] "GET / HTTP/1.1" 200 12` + "\n",
			"access log of Apache or nginx",
			[]string{"client", "user", "time", "request", "status", "bytes"},
			[]string{"1 192.0.2.1|-|20/Nov/2026:10:00:00 +0000|GET / HTTP/1.1|200|12", "2 192.0.2.2|jane doe|20/Nov/2026:10:00:00 +0000|GET / HTTP/1.1|200|12"},
		},
		"CloudFront": {
			"#Version: 1.0\n#Fields: date time c-ip\n2026-11-20\t10:00:00\t192.0.2.1\n", "W3C extended log",
			[]string{"date", "time", "c-ip"},
			[]string{"3 2026-11-20|10:00:00|192.0.2.1"},
		},
	} {
		r, rows, skipped, err := readAll(c.text, Options{})
		if err != nil || skipped.Rows > 0 {
			t.Errorf("%s: %v, skipped %v", name, err, skipped.Reasons)
			continue
		}
		if r.Format != c.format || !reflect.DeepEqual(r.Columns, c.columns) || !reflect.DeepEqual(rows, c.rows) {
			t.Errorf("%s:\ngot  %s %q\n     %q\nwant %s %q\n     %q", name, r.Format, r.Columns, rows, c.format, c.columns, c.rows)
		}
	}
}

// An invalid row must not hide the ones after it.
func TestSkippedRows(t *testing.T) {
	for text, want := range map[string]string{
		"a,b\n1,2\n1\n1,2,3\nx\"y,2\n3,4\n":  "line 3: has 1 fields, the header has 2; line 4: has 3 fields, the header has 2; line 5: has a quote in the wrong place",
		"{\"a\":1}\n{\"a\":\n{\"a\":2}\n":    "line 2: is not a JSON object: unexpected end of JSON input",
		"{\"a\":1}\n{\"a\":1,\"a\":2}\n[]\n": "line 2: a is given twice",
	} {
		_, rows, skipped, err := readAll(text, Options{})
		var all []string
		for _, r := range skipped.Reasons {
			all = append(all, r.String())
		}
		if got := strings.Join(all, "; "); err != nil || !strings.HasPrefix(got, want) || len(rows) == 0 {
			t.Errorf("%q: %v, %s, rows %q", text, err, got, rows)
		}
	}
}

func TestUnreadableFiles(t *testing.T) {
	for text, want := range map[string]string{
		"":                               "empty",
		" \n\n":                          "empty",
		"a,b\n":                          "no rows",
		"1,2\n3,4\n":                     `no header: the first line is "1,2"`,
		"PK\x03\x04....":                 "Excel workbook",
		"\xfd7zXZ\x00....":               "xz -d",
		"a,b\n\"1,2\n" + "3,4\n5,6\n":    "line 2: a quote is opened that is not closed",
		"[{\"a\":1}, {\"a\":[1,\n]":      "not complete",
		"[{\"a\":1}, 5]":                 "want an object",
		"\x1f\x8b\x08\x00broken":         "EOF",
		"a,b\n" + strings.Repeat("x", 5): "has 1 fields",
	} {
		_, _, skipped, err := readAll(text, Options{})
		if err == nil && skipped.Rows > 0 {
			err = errors.New(skipped.Reasons[0].String())
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v, want %q", text, err, want)
		}
	}
	if _, _, _, err := readAll("a\nb", Options{Encoding: "klingon"}); err == nil || !strings.Contains(err.Error(), "windows-1252") {
		t.Error(err)
	}
}

func TestLegacyEncoding(t *testing.T) {
	_, rows, _, err := readAll("name,n\nzo\xeb,1\n", Options{Encoding: "windows-1252"})
	if err != nil || len(rows) != 1 || rows[0] != "2 zoë|1" {
		t.Errorf("%q %v", rows, err)
	}
}

// A quote that is never closed must not fill the memory.
func TestRowsAreBounded(t *testing.T) {
	endless := io.MultiReader(strings.NewReader("a,b\n1,2\n\""), io.LimitReader(letters{}, 1<<30))
	r, err := New(endless, Options{})
	if err != nil {
		t.Fatal(err)
	}
	for err == nil {
		_, err = r.Next()
	}
	if !strings.Contains(err.Error(), "longer than 16 MiB") {
		t.Error(err)
	}
}

type letters struct{}

func (letters) Read(b []byte) (int, error) {
	return copy(b, bytes.Repeat([]byte("x\n"), len(b)/2+1)), nil
}

func FuzzNew(f *testing.F) {
	for _, seed := range []string{
		"a;b\n1,5;2\n", "[{\"a\":{\"b\":1}}]", "{\"a\":1}\n{\"a\":2}", "\xff\xfea\x00,\x00b\x00\n\x00", "\x1f\x8b\x08", "#Fields: a b\n1 2\n",
		`1.1.1.1 - - [20/Nov/2026:10:00:00 +0000] "GET"`, `{"data":[{"a":1}]}`, `http t app/x a b c d e f g h i "j" k`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := New(bytes.NewReader(b), Options{})
		if err != nil {
			return
		}
		for range 10_000 {
			row, err := r.Next()
			var bad *RowError
			if errors.As(err, &bad) {
				continue
			}
			if err != nil {
				return
			}
			if len(row.Fields) < len(r.Columns) {
				t.Fatalf("%d fields for %d columns", len(row.Fields), len(r.Columns))
			}
		}
	})
}

// FuzzObject compares the fields of an object with those that encoding/json finds.
func FuzzObject(f *testing.F) {
	f.Add([]byte(`{"a":1,"b":{"c":"\u00e9\n"},"d":null,"e":[1,{"a":2}],"f":true,"":-1.5e3}`))
	f.Add([]byte(`{"a":{"a":{"a":{"a":{"a":1}}}}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if !utf8.Valid(b) { // encoding/json replaces such bytes
			return
		}
		m := newMembers(nil)
		row, err := m.row(b, 1)
		var want map[string]json.RawMessage
		valid := json.Unmarshal(b, &want) == nil && want != nil && b[0] == '{'
		if err != nil && valid && m.twice == "" || err == nil && !valid {
			t.Fatalf("%q: %v, encoding/json accepts it: %v", b, err, valid)
		}
		if err != nil {
			return
		}
		for name, value := range want {
			text := string(value)
			if text == "null" || text[0] == '{' || text[0] == '[' {
				continue
			}
			if text[0] == '"' {
				_ = json.Unmarshal(value, &text)
			}
			i, ok := m.columns[name]
			if !ok || row.Fields[i] != text {
				t.Fatalf("%q: %q is %q, want %q", b, name, row.Fields, text)
			}
		}
	})
}

// Files that were joined with cat do not lose their later rows.
func TestJoinedJSONFiles(t *testing.T) {
	const list = "[\n{\n\"a\":1}\n]\n"
	if _, rows, _, err := readAll(list+list, Options{}); err != nil || len(rows) != 2 {
		t.Errorf("%q, %v", rows, err)
	}
	const page = `{"data":` + list + `,"meta":{"page":1}}` + "\n"
	if _, _, _, err := readAll(page+page, Options{}); err == nil || !strings.Contains(err.Error(), "line 6: another page") {
		t.Error(err)
	}
}
