package literal

import (
	"errors"
	"strings"
	"time"
)

// The kinds of errors of dates and times.
var (
	ErrDay     = errors.New("want a day such as 2026-01-31")
	ErrInstant = errors.New("want a time such as 2026-01-31T12:00:00Z")
	ErrNoZone  = errors.New("has no time zone: add Z for UTC, or an offset such as +02:00")
)

// dayLayouts are the forms of a date that have only one reading. Where dates have points, the day
// precedes the month.
var dayLayouts = []string{
	"2006-1-2", "2006/1/2", "2006.1.2", "20060102", "2.1.2006",
	"2 Jan 2006", "2 January 2006", "2-Jan-2006", "Jan 2, 2006", "January 2, 2006",
}

// Day parses a date such as 2026-12-25, 2026/12/25, 25.12.2026 or 25 Dec 2026. It rejects 01/02/2026,
// which is in January or in February. A spreadsheet may add the time 00:00:00.
func Day(s string) (time.Time, error) {
	s = trim(s)
	for _, midnight := range []string{"T00:00:00Z", "T00:00:00", " 00:00:00"} {
		s = strings.TrimSuffix(s, midnight)
	}
	for _, layout := range dayLayouts {
		if t, err := time.Parse(layout, s); err == nil {
			return t, nil
		}
	}
	return time.Time{}, ErrDay
}

// Instant parses a time with a time zone, in the forms of RFC 3339 and ISO 8601. A day is its first
// instant in UTC. The plus sign of an offset may be a space, which it becomes in a query string that
// was not escaped.
func Instant(s string) (time.Time, error) {
	s = strings.ToUpper(trim(s))
	if t, err := time.Parse(time.RFC3339, s); err == nil {
		return t, nil
	}
	const date, clock = len(time.DateOnly), len("2006-01-02T15:04")
	if t, err := Day(s); err == nil && !strings.Contains(s, ":") { // A time of day needs a zone, even at midnight.
		return t, nil
	}
	if len(s) <= date {
		return time.Time{}, ErrInstant
	}
	if s[date] == ' ' {
		s = s[:date] + "T" + s[date+1:]
	}
	if len(s) > clock {
		s = s[:clock] + zone(s[clock:])
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07", "2006-01-02T15:04Z07:00"} {
		if t, err := time.Parse(layout, s); err == nil {
			return t, nil
		}
	}
	for _, layout := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04"} {
		if _, err := time.Parse(layout, s); err == nil {
			return time.Time{}, ErrNoZone
		}
	}
	return time.Time{}, ErrInstant
}

// zone repairs the end of a time: the seconds and the time zone.
func zone(s string) string {
	for _, utc := range []string{" UTC", " GMT", " Z"} {
		if before, ok := strings.CutSuffix(s, utc); ok {
			return before + "Z"
		}
	}
	before, after, found := strings.Cut(s, " ")
	switch {
	case !found:
		return s
	case strings.HasPrefix(after, "+") || strings.HasPrefix(after, "-"):
		return before + after
	}
	return before + "+" + after
}
