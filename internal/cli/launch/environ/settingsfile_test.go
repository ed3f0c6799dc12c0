package environ

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"
)

// FuzzCommentsDoNotChangeSettings compares a text that only the lenient parser reads with the text itself.
func FuzzCommentsDoNotChangeSettings(f *testing.F) {
	for _, value := range []string{"https://a.test/*x*/", `a"b\`, "it's // no comment", "a:b\tc", "/*", `"\`} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		_, _ = ParseLenientJSON([]byte(value)) // It must not panic.
		if strings.ContainsFunc(value, func(r rune) bool { return r > '~' }) {
			return
		}
		quoted, _ := json.Marshal(value)
		got, err := ParseLenientJSON([]byte("// it's\n{/* \" */name:" + string(quoted) + ",}"))
		if err != nil || got["name"] != value {
			t.Errorf("%q is read as %q: %v", value, got["name"], err)
		}
	})
}

func TestParseDotenv(t *testing.T) {
	got := ParseDotenv("\ufeffA=1\r\n  export B = \"https://b.test/?x=1\" # comment\n# C=3\nD=\nE='5'")
	if want := (Variables{"A": "1", "B": "https://b.test/?x=1", "E": "5"}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
