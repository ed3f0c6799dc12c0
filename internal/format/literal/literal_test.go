package literal

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// accept checks which texts a function accepts, and with which values.
func accept[T comparable](t *testing.T, parse func(string) (T, error), want map[string]T) {
	t.Helper()
	for text, want := range want {
		if got, err := parse(text); err != nil || got != want {
			t.Errorf("%q: %v %v, want %v", text, got, err, want)
		}
	}
}

func reject[T any](t *testing.T, parse func(string) (T, error), kind error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if got, err := parse(text); !errors.Is(err, kind) {
			t.Errorf("%q: %v %v, want %v", text, got, err, kind)
		}
	}
}

func TestNumbers(t *testing.T) {
	accept(t, Number, map[string]string{
		"010": "10", "+5": "5", "-0.50": "-0.5", "1e3": "1000", "5e-05": "0.00005", "1_000": "1000", ".5": "0.5", "5.": "5", "0.0": "0", "-0": "0",
		" 2.50\r\n": "2.5", "12345678901234567890.123": "12345678901234567890.123",
	})
	reject(t, Number, ErrSeparator, "1,000", "1 000", "2,50", "1.000,50", "1'000", "1\u202f000", "1.000.000")
	reject(t, Number, ErrNumber, "", "-", "ten", "1e", "1e99", "1__0", "_1", "0x10", "NaN", "--1", "$5", "٣", strings.Repeat("9", 50))

	accept(t, Whole, map[string]int64{
		"010": 10, "-5": -5, "1e6": 1_000_000, "5.0": 5, "0x10": 16, "0o17": 15, "1_000": 1000, " 7 ": 7, "9223372036854775807": math.MaxInt64, "2.5e3": 2500,
	})
	reject(t, Whole, ErrSeparator, "1,000", "1.000")
	reject(t, Whole, ErrWhole, "", "1.5", "ten", "1e30", "NaN", "9223372036854775808", "0x", "1b")

	accept(t, Bool, map[string]bool{"yes": true, "Off": false, "TRUE": true, "0": false, " on\r": true, "n": false})
	reject(t, Bool, ErrBool, "", "perhaps", "2")
}

func TestSizes(t *testing.T) {
	accept(t, Size, map[string]int64{
		"64MiB": 64 << 20, "64mib": 64 << 20, "64Mi": 64 << 20, "64M": 64e6, "1.5GiB": 3 << 29, "1024": 1024, "0": 0, "12 kB": 12e3, "7B": 7, "010k": 10e3,
	})
	reject(t, Size, ErrSize, "", "-1", "B", "64 apples", "NaN", "99999999999GiB", "-1.5GiB", "1.5B")
	reject(t, Size, ErrSeparator, "1,5GB")
}

func TestDurations(t *testing.T) {
	accept(t, Duration, map[string]time.Duration{
		"0": 0, "500ms": 500 * time.Millisecond, "1h30m": 90 * time.Minute, "-1h": -time.Hour, "+5s": 5 * time.Second, ".5s": 500 * time.Millisecond,
		"1d": day, "30D": 30 * day, "1.5d": 36 * time.Hour, "7d12h": 7*day + 12*time.Hour, "2 Weeks": 14 * day, "1 min": time.Minute,
		"9223372036854775807ns": math.MaxInt64, "168h0m0s": 7 * day,
	})
	reject(t, Duration, ErrDuration, "", "-", "5", "1x", "d", "1..5h", "1h-5m", "--1h", "+-1h", "1M", "9223372036854775808ns", "99999999999999w", "1e3s", strings.Repeat("9", 1000)+"h")

	accept(t, Interval, map[string]time.Duration{"h": time.Hour, "Hour": time.Hour, "90s": 90 * time.Second, " week ": 7 * day, "250ms": 250 * time.Millisecond})
	reject(t, Interval, ErrInterval, "", "0s", "-1h", "1", "1y", "1ns", "h1", "M")

	for text, want := range map[string]string{"1000/1h": "1000 1h0m0s", "0.5/s": "0.5 1s", "010 / Min": "10 1m0s", "1e3 per hour": "1000 1h0m0s", "5/2 weeks": "5 336h0m0s"} {
		if amount, per, err := Rate(text); err != nil || fmt.Sprint(amount, " ", per) != want {
			t.Errorf("%q: %s %v %v, want %s", text, amount, per, err, want)
		}
	}
	for text, want := range map[string]error{"1000": ErrRate, "1,000/h": ErrSeparator, "x/h": ErrNumber, "5/0s": ErrInterval} {
		if _, _, err := Rate(text); !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", text, err, want)
		}
	}
	for d, want := range map[time.Duration]string{time.Hour: "3600", 250 * time.Millisecond: "0.25", time.Microsecond: "0.000001", 90 * time.Second: "90"} {
		if got := Seconds(d); got != want {
			t.Errorf("%v: %s seconds, want %s", d, got, want)
		}
	}
}

func TestDates(t *testing.T) {
	accept(t, Day, map[string]time.Time{
		"2026-01-31": date, "2026/1/31": date, "20260131": date, "2026-01-31 00:00:00": date, "2026-01-31\r": date,
		"31.01.2026": date, "2026.1.31": date, "31 Jan 2026": date, "31-JAN-2026": date, "January 31, 2026": date,
	})
	reject(t, Day, ErrDay, "", "01.31.2026", "31.01.26", "01/02/2026", "2026-02-30", "2026-01-31 10:00:00", "1/2/26")

	noon := date.Add(12 * time.Hour)
	for _, text := range []string{
		"2026-01-31T12:00:00Z", "2026-01-31t12:00:00z", "2026-01-31 12:00:00+00:00", "2026-01-31T14:00:00+02:00", "2026-01-31T14:00:00 02:00", "2026-01-31 14:00:00 +0200",
		"2026-01-31T12:00:00.000Z", "2026-01-31 12:00:00 UTC", "2026-01-31T12:00Z", "2026-01-31T07:00:00-05:00", "2026-01-31T14:00:00+02",
	} {
		if got, err := Instant(text); err != nil || !got.Equal(noon) {
			t.Errorf("%q: %v %v", text, got, err)
		}
	}
	if got, err := Instant("2026-01-31"); err != nil || !got.Equal(date) {
		t.Errorf("a day: %v %v", got, err)
	}
	reject(t, Instant, ErrNoZone, "2026-01-31T12:00:00", "2026-01-31 12:00")
	reject(t, Instant, ErrInstant, "", "now", "1769860800", "31.01.2026 12:00:00Z", "2026-01-31T25:00:00Z")
}

var date = time.Date(2026, 1, 31, 0, 0, 0, 0, time.UTC)

// A number has the same value in every spelling.
func TestSpellingsOfANumberAreEqual(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.Int64().Draw(t, "n")
		digits := strings.TrimPrefix(strconv.FormatInt(n, 10), "-")
		if rapid.Bool().Draw(t, "zeros") {
			digits = "00" + digits
		}
		if rapid.Bool().Draw(t, "underscore") {
			digits = digits[:1] + "_" + digits[1:]
			digits = strings.TrimSuffix(digits, "_")
		}
		text := digits + rapid.SampledFrom([]string{"", ".", ".0", "e0", "E+0"}).Draw(t, "end")
		if n < 0 {
			text = "-" + text
		}
		text = rapid.SampledFrom([]string{"", " ", "\t"}).Draw(t, "before") + text + rapid.SampledFrom([]string{"", " ", "\r\n"}).Draw(t, "after")
		if got, err := Whole(text); err != nil || got != n {
			t.Fatalf("%q: %d %v, want %d", text, got, err, n)
		}
		canonical, err := Number(text)
		if err != nil || canonical != strconv.FormatInt(n, 10) {
			t.Fatalf("%q: %s %v, want %d", text, canonical, err, n)
		}
	})
}

// Durations accepted by the standard library have the same value here.
func FuzzDuration(f *testing.F) {
	f.Add("1h2m3.5s")
	f.Add("-0.1µs")
	f.Fuzz(func(t *testing.T, s string) {
		want, err := time.ParseDuration(s)
		got, ours := Duration(s)
		// Below a nanosecond, the standard library rounds each part, and this function rounds the sum.
		if err == nil && len(s) <= maxDigits && (ours != nil || (got-want).Abs() > 10) {
			t.Errorf("%q: %v %v, want %v", s, got, ours, want)
		}
	})
}

// Times accepted by the standard library have the same value here.
func FuzzInstant(f *testing.F) {
	f.Add("2026-01-31T12:00:00.5+02:00")
	f.Add("2026-01-31 12:00")
	f.Fuzz(func(t *testing.T, s string) {
		want, err := time.Parse(time.RFC3339, s)
		if got, ours := Instant(s); err == nil && (ours != nil || !got.Equal(want)) {
			t.Errorf("%q: %v %v, want %v", s, got, ours, want)
		}
	})
}
