package collector

import (
	"testing"
	"time"
)

func TestAPassOverTenMillionCellsEndsWithinAnHour(t *testing.T) {
	const interval = 10 * time.Second
	read := 0
	for age := time.Duration(0); age < time.Hour; age += interval {
		read += cellsPerRound(age)
	}
	if read < 10_000_000 {
		t.Errorf("a pass reads %d cells in an hour", read)
	}
	if n := cellsPerRound(-interval); n != 0 {
		t.Errorf("a round between two passes reads %d cells", n)
	}
}
