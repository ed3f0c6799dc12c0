package tabular

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/format/literal"
)

// Orders of day and month in dates such as 05/06/2026.
const (
	DayFirst   = "dmy"
	MonthFirst = "mdy"
)

// Instants reads the times of a column. Learn must come first.
type Instants struct {
	// Zone applies to times without a zone. Default: UTC.
	Zone *time.Location
	// Order is DayFirst or MonthFirst. Default: determined by Learn.
	Order string
	// Unit is that of numbers. Default: determined by Learn.
	Unit time.Duration
	// RelativeUnit is the default of Unit for numbers that are not times since 1970. Default: from the name of the column.
	RelativeUnit time.Duration

	// Relative reports that the times are numbers since an unknown instant.
	Relative bool
	// Zoneless reports that a time had no zone.
	Zoneless bool

	layout int  // of textLayouts, that matched last
	comma  bool // numbers have a decimal comma
}

var errInstant = errors.New("want a time such as 2026-01-31T12:00:00Z")

// Times outside of these years are numbers with another meaning.
const (
	firstEpoch = 946_684_800   // 2000, in seconds
	lastEpoch  = 4_102_444_800 // 2100
)

// Spreadsheets count the days since 1900. These are their numbers for the same years.
const (
	firstSheetDay = 36_526
	lastSheetDay  = 73_051
)

var units = []struct {
	unit time.Duration
	name string
}{
	{time.Second, "seconds"}, {time.Millisecond, "milliseconds"}, {time.Microsecond, "microseconds"}, {time.Nanosecond, "nanoseconds"},
}

// Learn determines how the values of a column are written. name is that of the column, which can
// contain the unit of its numbers. It returns an error if no value is a time, or an
// *AmbiguousError.
func (c *Instants) Learn(name string, values []string) error {
	if len(values) == 0 {
		return errors.New("the column is empty")
	}
	var numbers []string
	var last error
	good := 0
	var separator Numbers
	separator.Learn(values)
	c.comma = separator.Comma == ','
	for _, v := range values {
		if v = c.withPoint(v); isNumber(v) {
			numbers = append(numbers, v)
		}
	}
	if len(numbers) > len(values)/2 {
		if err := c.learnUnit(name, numbers); err != nil {
			return err
		}
	} else if c.Order == "" {
		c.learnOrder(values)
	}
	for _, v := range values {
		_, err := c.Parse(v)
		var unclear *AmbiguousError
		if errors.As(err, &unclear) {
			return err
		}
		if err == nil {
			good++
		} else if last == nil {
			last = fmt.Errorf("%q: %w", v, err)
		}
	}
	if good == 0 {
		return last
	}
	return nil
}

// withPoint replaces the decimal comma of a number.
func (c *Instants) withPoint(s string) string {
	if c.comma && !strings.Contains(s, ".") {
		return strings.Replace(s, ",", ".", 1)
	}
	return s
}

func isNumber(s string) bool {
	return s != "" && strings.Trim(s, "0123456789.eE+-") == "" && strings.LastIndexByte(s, '-') <= 0 && strings.Count(s, ".") <= 1
}

// learnUnit finds the unit in which all numbers are times since 1970. Otherwise, they are relative,
// and their unit follows from the name of the column.
func (c *Instants) learnUnit(name string, numbers []string) error {
	least := math.Inf(1)
	for _, s := range numbers {
		if x, err := strconv.ParseFloat(s, 64); err == nil {
			least = min(least, x)
		}
	}
	for _, u := range units {
		if seconds := least * u.unit.Seconds(); seconds >= firstEpoch && seconds < lastEpoch && (c.Unit == 0 || c.Unit == u.unit) {
			c.Unit = u.unit
			return nil
		}
	}
	c.Relative = true
	if c.Unit == 0 {
		c.Unit = cmp.Or(c.RelativeUnit, unitOf(name))
	}
	if c.Unit != 0 {
		return nil
	}
	readings := "seconds or milliseconds"
	if least >= firstSheetDay && least < lastSheetDay {
		readings += ", or a spreadsheet's number for a day; in that case, format the column as dates"
	}
	return &AmbiguousError{numbers[0], readings, ChoiceUnit}
}

// unitOf returns the unit at the end of a name such as "offset (ms)", or 0.
func unitOf(name string) time.Duration {
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return !(r >= 'a' && r <= 'z' || r == 'µ') })
	if len(words) == 0 {
		return 0
	}
	switch words[len(words)-1] {
	case "s", "sec", "secs", "second", "seconds":
		return time.Second
	case "ms", "millis", "millisecond", "milliseconds", "msec":
		return time.Millisecond
	case "us", "µs", "micros", "microsecond", "microseconds", "usec":
		return time.Microsecond
	case "ns", "nanos", "nanosecond", "nanoseconds", "nsec":
		return time.Nanosecond
	}
	return 0
}

// learnOrder looks for a date whose day is greater than 12.
func (c *Instants) learnOrder(values []string) {
	for _, v := range values {
		first, second, _, ok := slashed(v)
		switch {
		case !ok:
		case first > 12 && second <= 12:
			c.Order = DayFirst
			return
		case second > 12 && first <= 12:
			c.Order = MonthFirst
			return
		}
	}
}

// slashed splits a date such as 5/6/2026 or 05-06-2026 from the rest of a time.
func slashed(s string) (first, second int, rest string, ok bool) {
	a, tail, ok := digits(s, 2)
	if !ok || tail == "" || tail[0] != '/' && tail[0] != '-' {
		return 0, 0, "", false
	}
	mark := tail[0]
	b, tail, ok := digits(tail[1:], 2)
	if !ok || len(tail) < 5 || tail[0] != mark {
		return 0, 0, "", false
	}
	year, after, ok := digits(tail[1:], 4)
	if !ok || year < 1000 || after != "" && after[0] >= '0' && after[0] <= '9' {
		return 0, 0, "", false
	}
	return a, b, tail[1:], true
}

// digits reads up to most digits.
func digits(s string, most int) (n int, rest string, ok bool) {
	i := 0
	for i < len(s) && i < most && s[i] >= '0' && s[i] <= '9' {
		n = n*10 + int(s[i]-'0')
		i++
	}
	return n, s[i:], i > 0
}

// Parse returns a time in nanoseconds since 1970 or, if Relative, since the unknown instant.
func (c *Instants) Parse(s string) (int64, error) {
	s = Clean(s)
	if t, ok := c.iso(s); ok {
		return nanoseconds(t)
	}
	if c.Unit != 0 {
		return c.number(c.withPoint(s))
	}
	if isNumber(s) {
		return 0, errInstant
	}
	if first, second, rest, ok := slashed(s); ok {
		switch {
		case c.Order == "" && first <= 12 && second <= 12 && first != second:
			return 0, &AmbiguousError{s, fmt.Sprintf("day %d of month %d, or day %d of month %d", first, second, second, first), ChoiceOrder}
		case c.Order == DayFirst || c.Order == "" && first > 12:
			first, second = second, first
		}
		s = fmt.Sprintf("%04.4s-%02d-%02d%s", rest, first, second, rest[4:])
		if t, ok := c.iso(s); ok {
			return nanoseconds(t)
		}
	}
	return c.text(s)
}

func nanoseconds(t time.Time) (int64, error) {
	if t.Year() < 1970 || t.Year() > 2200 {
		return 0, errors.New("want a time between 1970 and 2200")
	}
	return t.UnixNano(), nil
}

// number reads a number of units, without rounding.
func (c *Instants) number(s string) (int64, error) {
	x, err := strconv.ParseFloat(s, 64)
	seconds := x * c.Unit.Seconds()
	if err != nil || !isNumber(s) {
		return 0, errInstant
	}
	if !c.Relative && !(seconds >= firstEpoch && seconds < lastEpoch) || !(seconds >= 0 && seconds < lastEpoch) {
		return 0, fmt.Errorf("want a number of %s like the others", c.UnitName())
	}
	if mantissa, exponent, shortened := strings.Cut(strings.ToLower(s), "e"); shortened {
		// A spreadsheet shortens 1700000000123 to 1.7E+12, so that many rows have the same time.
		power, _ := strconv.Atoi(exponent)
		_, fraction, _ := strings.Cut(mantissa, ".")
		if !c.Relative && math.Pow10(power-len(fraction))*c.Unit.Seconds() > 1 {
			return 0, errors.New("a spreadsheet has shortened the number: export the file again")
		}
		return int64(x * float64(c.Unit)), nil
	}
	whole, fraction, _ := strings.Cut(strings.TrimPrefix(s, "+"), ".")
	n, _ := strconv.ParseInt(whole, 10, 64) // in range, like x; "" is 0
	sum, unit := n*int64(c.Unit), int64(c.Unit)
	for i := 0; i < len(fraction) && unit >= 10; i++ {
		unit /= 10
		sum += int64(fraction[i]-'0') * unit
	}
	return sum, nil
}

// UnitName is the name of the unit, such as milliseconds.
func (c *Instants) UnitName() string {
	for _, u := range units {
		if u.unit == c.Unit {
			return u.name
		}
	}
	return "units of " + c.Unit.String()
}

// iso reads the forms of literal.DayAndTime.
func (c *Instants) iso(s string) (t time.Time, ok bool) {
	t, hasZone, err := literal.DayAndTime(s, cmp.Or(c.Zone, time.UTC))
	c.Zoneless = c.Zoneless || err == nil && !hasZone
	return t, err == nil
}

// textLayouts are other forms that programs write. Fractions of a second need no layout.
var textLayouts = []struct {
	layout string
	zoned  bool
}{
	{"02/Jan/2006:15:04:05 -0700", true}, // access logs
	{time.RFC1123Z, true},
	{"Mon, 02 Jan 2006 15:04:05 GMT", true},
	{"Mon Jan _2 15:04:05 2006", false},
	{"Jan _2, 2006 @ 15:04:05", false}, // Kibana
	{"Jan _2, 2006, 3:04:05 PM", false},
	{"Jan _2, 2006 3:04:05 PM", false},
	{"Jan _2, 2006 15:04:05", false},
	{"2 Jan 2006 15:04:05", false},
	{"2 Jan 2006 15:04", false},
	{"2006-01-02 3:04:05 PM", false}, // after the order of day and month is known
	{"2006-01-02 3:04 PM", false},
	{"2006-01-02, 3:04:05 PM", false},
	{"2006-01-02, 15:04:05", false},
	{"2006-01-02 15:04:05", false},
	{"2006-01-02 15:04", false},
	{"02.01.2006 15:04:05", false},
	{"02.01.2006, 15:04:05", false},
	{"02.01.2006 15:04", false},
	{"20060102T150405Z", true},
}

func (c *Instants) text(s string) (int64, error) {
	zone := c.Zone
	if zone == nil {
		zone = time.UTC
	}
	for i := range textLayouts {
		at := (c.layout + i) % len(textLayouts)
		if t, err := time.ParseInLocation(textLayouts[at].layout, s, zone); err == nil {
			c.layout = at
			c.Zoneless = c.Zoneless || !textLayouts[at].zoned
			return nanoseconds(t)
		}
	}
	day, err := literal.Day(s)
	if err != nil {
		return 0, errInstant
	}
	c.Zoneless = true
	start := time.Date(day.Year(), day.Month(), day.Day(), 0, 0, 0, 0, zone)
	if start.Day() != day.Day() { // In some zones, summer time skips midnight.
		start = start.Add(time.Hour)
	}
	return nanoseconds(start)
}

// Day returns the date of a time as YYYY-MM-DD. A time with a zone, or a number since 1970, has
// the date that it has in Zone.
func (c *Instants) Day(s string) (string, error) {
	if day, err := literal.Day(Clean(s)); err == nil && isNumber(Clean(s)) { // 20261225
		return day.Format(time.DateOnly), nil
	}
	if c.Relative {
		return "", errInstant
	}
	ns, err := c.Parse(s)
	if err != nil {
		return "", err
	}
	return time.Unix(0, ns).In(cmp.Or(c.Zone, time.UTC)).Format(time.DateOnly), nil
}

// AmbiguousError is a value with two plausible readings.
type AmbiguousError struct {
	Value string
	// Readings completes "2.3.2026 can be …".
	Readings string
	// Choice is what the caller must know: ChoiceUnit, ChoiceOrder or ChoiceComma.
	Choice string
}

// What decides between the readings.
const (
	ChoiceUnit  = "unit of the times"
	ChoiceOrder = "order of day and month"
	ChoiceComma = "decimal separator"
)

func (e *AmbiguousError) Error() string { return fmt.Sprintf("%q can be %s", e.Value, e.Readings) }
