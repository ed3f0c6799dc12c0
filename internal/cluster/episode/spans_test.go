package episode

import (
	"path/filepath"
	"testing"
	"time"
)

func TestPeaksWithinALongEpisodeKeepTheirCounts(t *testing.T) {
	saved := &File{Path: filepath.Join(t.TempDir(), FileName), Table: NewTable(10)}
	peaks := map[time.Duration]int{120: 10_000, 121: 9000, 700: 500}
	for minute := range time.Duration(24 * 60) {
		for range max(peaks[minute], 1) {
			deny(saved.Table, "t", "p", "a", minute*time.Minute+time.Second)
		}
	}
	loaded := &File{Path: saved.Path, Table: NewTable(10)}
	if err := saved.Save(); err != nil {
		t.Fatal(err)
	}
	if err := loaded.Load(); err != nil {
		t.Fatal(err)
	}
	e := loaded.Table.Select("t", "a", 0)[0]
	for _, c := range []struct {
		from, to int64 // minutes
		count    uint64
		isExact  bool
	}{{0, 1440, 19_500 + 1437, true}, {120, 122, 19_000, true}, {120, 130, 19_008, false}, {700, 701, 500, true}, {300, 360, 60, false}, {1440, 1500, 0, true}} {
		if count, isExact := e.CountWithin(c.from*minuteMS, c.to*minuteMS); count != c.count || isExact != c.isExact {
			t.Errorf("minutes %d to %d have %d denials (exact: %v), want %d", c.from, c.to, count, isExact, c.count)
		}
	}
	if len(e.spans) > maxSpans {
		t.Errorf("the episode has %d spans", len(e.spans))
	}
}
