package discovery

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/test/variant"
)

// However the file was saved, it contains the same addresses.
func TestFileInEveryForm(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var want []string
		var text strings.Builder
		for range rapid.IntRange(0, 5).Draw(t, "addresses") {
			a := rapid.SampledFrom([]string{"10.0.0.1:7946", "node-a.example.com:7000", "[fd00::1]:7946"}).Draw(t, "address")
			want = append(want, a)
			text.WriteString(rapid.SampledFrom([]string{"", "\n", "# nodes\n"}).Draw(t, "before"))
			text.WriteString(strings.TrimRight(variant.Value(t, a), "\r\n") + rapid.SampledFrom([]string{"", " # one"}).Draw(t, "comment") + "\n")
		}
		got, err := parseLines("peers", variant.File(t, text.String()))
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("%q: %q %v, want %q", text.String(), got, err, want)
		}
	})
}

// One invalid line does not hide the others, and each error names its line.
func TestCheckFiles(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "peers")
	if err := os.WriteFile(path, []byte("10.0.0.1\n\n10.0.0.2 10.0.0.3\n10.0.0.4:x\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := CheckFiles([]string{"10.0.0.9", "file:" + path, "file:" + filepath.Join(dir, "later")})
	if err == nil || strings.Count(err.Error(), "\n") != 1 || !strings.Contains(err.Error(), path+":3: ") || !strings.Contains(err.Error(), path+":4: ") {
		t.Errorf("%v", err)
	}
	if err := os.Truncate(path, 8<<30); err != nil { // takes no space on the disk
		t.Fatal(err)
	}
	if err := CheckFiles([]string{"file:" + path}); err == nil || !strings.Contains(err.Error(), "larger than") {
		t.Errorf("%v", err)
	}
}
