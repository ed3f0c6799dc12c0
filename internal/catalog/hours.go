package catalog

import (
	"fmt"
	"strings"
	"time"
)

// WeekHours is a set of hours in UTC: a bit for each hour of each time.Weekday.
type WeekHours [7]uint32

// add reads days from 1 for Monday to 7, and a span of hours, as in 12345:10-24.
func (w *WeekHours) add(text string) error {
	days, span, _ := strings.Cut(text, ":")
	var from, until uint
	_, err := fmt.Sscanf(span, "%d-%d", &from, &until)
	if err != nil || from >= until || until > 24 || strings.Trim(days, "1234567") != "" {
		return fmt.Errorf("invalid hours %q: use the form 12345:10-24", text)
	}
	for _, day := range days {
		w[(day-'0')%7] |= 1<<until - 1<<from
	}
	return nil
}

// PercentAt returns what the server charges at a time, like Percent.
func (f *Facts) PercentAt(t time.Time) int64 {
	t = t.UTC()
	if f.OffPeak[t.Weekday()]>>t.Hour()&1 == 1 {
		return f.OffPeakPercent
	}
	return f.Percent
}
