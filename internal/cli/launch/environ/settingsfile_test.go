package environ

import (
	"encoding/json"
	"maps"
	"testing"
	"unicode/utf8"
)

// FuzzCommentsDoNotChangeSettings compares a text that only the lenient parser reads with the text itself.
func FuzzCommentsDoNotChangeSettings(f *testing.F) {
	for _, value := range []string{"https://a.test/*x*/", `a"b\`, "it's // no comment", "a:b\tc", "/*", "🦞", `"\`} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		_, _ = ParseJSON5([]byte(value)) // It must not panic.
		if !utf8.ValidString(value) {
			return
		}
		quoted, _ := json.Marshal(value)
		got, err := ParseJSON5([]byte("// it's\n{/* \" */name:" + string(quoted) + ",}"))
		if err != nil || got["name"] != value {
			t.Errorf("%q is read as %q: %v", value, got["name"], err)
		}
	})
}

func TestParseDotenv(t *testing.T) {
	got := ParseDotenv("A=1\r\n  export B = \"https://b.test/?x=1\" # comment\n# C=3\nD=\nan invalid line!\nE='5'\nF=${HOST}/v${A}", Variables{"HOST": "https://h.test"})
	if want := (Variables{"A": "1", "B": "https://b.test/?x=1", "E": "5", "F": "https://h.test/v1"}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestEscapesAndCommentsOfJSON5(t *testing.T) {
	got, err := ParseJSON5([]byte("/** a **/ {a /* b */ : 'Ada\\'s', // c\n b: \"\\ud83e\\udd9e\" /* d */, c: [1, /* e */], d: {/* f */},\n} // end"))
	if err != nil || got["a"] != "Ada's" || got["b"] != "🦞" {
		t.Errorf("got %v, %v", got, err)
	}
}
