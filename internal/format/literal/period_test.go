package literal

import (
	"testing"
	"time"
)

func TestAPeriodMayBeginOnADayWithoutMidnight(t *testing.T) {
	zone, err := time.LoadLocation("America/Santiago")
	if err != nil {
		t.Fatal(err)
	}
	first, last, err := DaysOfPeriod(time.Date(2024, 9, 8, 1, 0, 0, 0, zone), time.Date(2024, 10, 8, 0, 0, 0, 0, zone), zone)
	if got := first.Format(time.DateOnly) + " " + last.Format(time.DateOnly); err != nil || got != "2024-09-08 2024-10-07" {
		t.Errorf("the days are %s: %v", got, err)
	}
}
