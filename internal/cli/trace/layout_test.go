package trace

import (
	"strings"
	"testing"
	"time"
)

// A format fixes the unit of relative times only, and reads the same spellings as any other table.
func TestSpellingsOfTimesInAFormat(t *testing.T) {
	for _, times := range [][2]string{
		{"5.25", "7.25"}, {"5,25", "7,25"}, {"1798243200000", "1798243202000"}, {"3 Dec 2026 09:15:00", "3 Dec 2026 09:15:02"},
	} {
		for _, format := range []string{"", BurstGPT} {
			text := "Timestamp;Model;Request tokens;Response tokens\n" + times[0] + ";a;1;2\n" + times[1] + ";a;1;2\n"
			r, err := (&Source{Input: strings.NewReader(text), Format: format}).Read()
			if err != nil || len(r.Requests) != 2 || r.End().Sub(r.Start()) != 2*time.Second {
				t.Errorf("%q as %q: %+v, %v", times, format, r, err)
			}
		}
	}
}

func TestMessagesQuoteControlCharactersOfAHeader(t *testing.T) {
	_, err := (&Source{Input: strings.NewReader("a,b\x1b[2J\nx,y\n")}).Read()
	if err == nil || strings.Contains(err.Error(), "\x1b") {
		t.Errorf("%q", err)
	}
}
