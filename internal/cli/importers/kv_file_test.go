package importers

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/cli/tabular"
)

// readKeyFile describes each entry of a file.
func readKeyFile(t *testing.T, content string) string {
	t.Helper()
	text, err := tabular.Text(strings.NewReader(content), "")
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for f := newKeyFile(text); ; {
		k, err := f.next(time.Unix(0, 0))
		switch {
		case errors.Is(err, io.EOF):
			return strings.Join(found, "; ")
		case err != nil:
			found = append(found, err.Error())
		case k.counter != nil:
			found = append(found, fmt.Sprintf("%s=%d", k.key, *k.counter))
		default:
			found = append(found, fmt.Sprintf("%s=%s%v", k.key, k.value, k.members))
		}
	}
}

func TestKeyFilesAsPeopleSaveThem(t *testing.T) {
	const a, n = `{"key":"a","value":" {\"}\\ "}`, `{"key":"n","counter":5}`
	for name, content := range map[string]string{
		"lines":    a + "\n" + n + "\n",
		"Windows":  "\ufeff" + a + "\r\n\r\n" + n + "\r\n\x1a",
		"UTF-16":   "\xff\xfe" + strings.Join(strings.Split(a+"\n"+n, ""), "\x00") + "\x00",
		"joined":   a + "\n\ufeff" + n,
		"Markdown": "```json\n" + a + "\n" + n + "\n```\n",
		"array":    "[" + a + ", " + n + "]",
		"comments": "# keys {\n" + a + " // the first\n" + n,
		"indented": "[\n  " + a + ",\n  {\n    \"Key\": \"n\",\n    \"counter\": \"5.0\",\n    \"expiresAt\": null\n  }\n]\n",
	} {
		if got, want := readKeyFile(t, content), `a= {"}\ []; n=5`; got != want {
			t.Errorf("%s: read %q, want %q", name, got, want)
		}
	}
}

func TestAKeyFileNamesItsFaults(t *testing.T) {
	for line, want := range map[string]string{
		`/a/key,value`:                                             "want a JSON object",
		`{"key":"a","value":{`:                                     "incomplete",
		`{"key":"a"}`:                                              "exactly one of",
		`{"key":"a","value":"1","counter":1}`:                      "exactly one of",
		`{"key":"a","counter":1.5}`:                                "whole number",
		`{"key":"a","members":["b",null]}`:                         "array of strings",
		`{"key":"a","value_base64":"?"}`:                           "not base64",
		`{"key":"clawd/a","value":""}`:                             "only nodes",
		"{\"key\":\"a\",\"value\":\"\xe9\"}":                       "--encoding",
		`{"key":"a","value":"","expires_at":"2030-01-01 10:00"}`:   "expires_at",
		`{"key":"a","value":"` + strings.Repeat("v", 2<<20) + `"}`: "larger than 1048576",
		`{"key":"a","value":"` + strings.Repeat("v", 9<<20) + `"}`: "larger than 8 MiB",
	} {
		got := readKeyFile(t, "\n"+line+"\n"+`{"key":"n","counter":5}`)
		if !strings.HasPrefix(got, "line 2") || !strings.Contains(got, want) || !strings.HasSuffix(got, "; n=5") {
			t.Errorf("%.60s: read %.200q, want an error with %q and the next key", line, got, want)
		}
	}
}

// Reading always ends, and makes no more entries than the file has bytes.
func FuzzKeyFile(f *testing.F) {
	f.Add([]byte("[{\"key\":\"a\",\"value\":{\"b\":\"}\"}},\n# c\n{\"key\":\"s\",\"members\":[\"\"],\"ttl_seconds\":5}\n{\"key\n"))
	f.Fuzz(func(t *testing.T, content []byte) {
		file := newKeyFile(bytes.NewReader(content))
		for range len(content) + 1 {
			if _, err := file.next(time.Unix(0, 0)); errors.Is(err, io.EOF) {
				return
			}
		}
		t.Error("the file does not end")
	})
}
