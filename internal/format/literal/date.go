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

// Instant parses a time with a time zone; see DayAndTime. A day is its first instant in UTC.
func Instant(s string) (time.Time, error) {
	t, hasZone, err := DayAndTime(s, time.UTC)
	switch {
	case err == nil && !hasZone: // A time of day needs a zone, even at midnight.
		return time.Time{}, ErrNoZone
	case err == nil || strings.Contains(s, ":"):
		return t, err
	}
	if t, err = Day(s); err != nil {
		return t, ErrInstant
	}
	return t, nil
}

// zoneLayouts are the layouts of a time zone, by its length.
var zoneLayouts = map[int]string{len("Z"): "Z07", len("+01"): "Z07", len("+0100"): "Z0700", len("+01:00"): "Z07:00"}

// DayAndTime parses the forms of RFC 3339, ISO 8601 and their relatives, such as
// 2026-01-31T12:00:00.5Z, 2026/01/31 12:00:00,5 +0100 and 2026-01-31 12:00. A time without a zone is
// in the given one. The plus sign of an offset may be a space, which it becomes in a query string that
// was not escaped.
func DayAndTime(s string, in *time.Location) (t time.Time, hasZone bool, err error) {
	const minutes = len("2006-01-02T15:04")
	s = strings.ToUpper(trim(s))
	if len(s) < minutes || !strings.Contains("-/.", s[4:5]) || !strings.Contains("T _", s[10:11]) {
		return t, false, ErrInstant
	}
	end := zone(s[minutes:])
	layout := "2006" + s[4:5] + "01" + s[4:5] + "02T15:04"
	if strings.HasPrefix(end, ":") {
		layout += ":05"
	}
	if at := strings.IndexAny(end, "Z+-"); at >= 0 {
		layout += zoneLayouts[len(end)-at]
		hasZone = true
	}
	if t, err = time.ParseInLocation(layout, s[:10]+"T"+s[11:minutes]+end, in); err != nil {
		return t, false, ErrInstant
	}
	return t, hasZone, nil
}

// zone repairs the end of a time: the seconds and the time zone.
func zone(s string) string {
	for _, utc := range []string{" +0000 UTC", " UTC", " GMT", " Z", "UTC", "GMT"} {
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
