package scenes

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"testing"
)

var record = flag.Bool("record", false, "write the counts of these seeds to testdata, where they guard later runs")

// counts has what went wrong in a run, by name. Less is better.
type counts map[string]int

// withMargin adds a tenth, rounded up.
func withMargin(recorded int) int { return recorded + (recorded+9)/10 }

// check compares the counts with the record of the same seeds. Other seeds are only printed.
func (c counts) check(t *testing.T, kind string) {
	t.Helper()
	if *only != "" {
		return
	}
	path := fmt.Sprintf("testdata/%s-%d-%d.json", kind, *first, *count)
	if *record {
		c.write(t, path)
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		t.Logf("these seeds are not judged, because %s does not exist: -record writes it", path)
		return
	}
	var recorded counts
	if err := errors.Join(err, json.Unmarshal(text, &recorded)); err != nil {
		t.Fatalf("cannot read %s: %v", path, err)
	}
	for name, got := range c {
		if most := withMargin(recorded[name]); got > most {
			t.Errorf("%s: the count is %d, want at most %d, because %s has %d", name, got, most, path, recorded[name])
		}
	}
}

func (c counts) write(t *testing.T, path string) {
	t.Helper()
	text, err := json.MarshalIndent(c, "", "  ")
	if err == nil {
		err = os.WriteFile(path, append(text, '\n'), 0o600)
	}
	if err != nil {
		t.Fatalf("cannot record the counts: %v", err)
	}
}
