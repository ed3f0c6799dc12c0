package launch

import (
	"strings"
	"testing"
	"time"
)

func TestEveryReportNamesWorkThatIsNotCapped(t *testing.T) {
	inner := &run{parent: &run{}}
	for route := range strings.FieldsSeq("a a b c d e f") {
		inner.noteUncapped(route)
	}
	report := Report{Calls: 7, Uncapped: inner.parent.tally.uncapped}
	var document strings.Builder
	if err := report.WriteJSON(&document, nil); err != nil || !strings.Contains(document.String(), `"routes"`) {
		t.Errorf("got %s, %v", &document, err)
	}
	for _, text := range []string{report.Lines(time.Time{})[1], report.markdown(nil)} {
		if !strings.Contains(text, "7 calls may") || !strings.Contains(text, "not capped: a, b, c, d, e") || strings.Contains(text, ", f") {
			t.Errorf("got %s", text)
		}
	}
}
