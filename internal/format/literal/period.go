package literal

import (
	"errors"
	"fmt"
	"time"
)

// DaysOfPeriod returns the first and the last date of a period whose end is excluded, as midnights
// in UTC. Both instants must begin a day in the zone, because bills consist of whole days.
func DaysOfPeriod(start, end time.Time, zone *time.Location) (first, last time.Time, err error) {
	date := func(t time.Time) time.Time {
		year, month, day := t.In(zone).Date()
		return time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
	}
	if start.IsZero() || !end.After(start) {
		return first, last, errors.New("a period needs a start, and an end after it")
	}
	for _, t := range []time.Time{start, end} {
		// Summer time can skip midnight, so the time of day does not tell.
		if date(t).Equal(date(t.Add(-time.Nanosecond))) {
			return first, last, fmt.Errorf("%s is not midnight in %s: state the zone of the budget's window, or choose whole days",
				t.Format(time.RFC3339Nano), zone)
		}
	}
	return date(start), date(end.Add(-time.Nanosecond)), nil
}
