package tabular

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestInstants(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	const want = "2026-05-06T07:08:09Z"
	for _, c := range []struct {
		name   string
		values []string // all are the same instant
		with   Instants
	}{
		{"time", []string{
			"2026-05-06T07:08:09Z", "2026-05-06 07:08:09", "2026-05-06T09:08:09+02:00", "2026-05-06 07:08:09.000000+00", "2026/05/06 07:08:09,000",
			"2026-05-06 07:08:09 UTC", " 2026-05-06t07:08:09z ", "06/May/2026:09:08:09 +0200", "Wed, 06 May 2026 07:08:09 GMT", "May 6, 2026 @ 07:08:09.000",
			"May 6, 2026, 7:08:09 AM", "06.05.2026 07:08:09", "06.05.2026, 07:08:09", "20260506T070809Z", "Wed May  6 07:08:09 2026",
		}, Instants{}},
		{"time", []string{"1778051289", "1778051289.0", "1.778051289e9"}, Instants{}},
		{"time", []string{"1778051289000"}, Instants{}},
		{"time", []string{"1778051289000000"}, Instants{}},
		{"time", []string{"1778051289000000000"}, Instants{}},
		{"time", []string{"5/6/2026 7:08:09 AM", "05/06/2026 07:08:09", "05/06/2026, 7:08:09 AM"}, Instants{Order: MonthFirst}},
		{"time", []string{"06/05/2026 07:08:09", "06-05-2026 07:08:09"}, Instants{Order: DayFirst}},
		{"time", []string{"2026-05-06 09:08:09", "2026-05-06T07:08:09Z", "06.05.2026 09:08:09"}, Instants{Zone: berlin}},
	} {
		i := c.with
		if err := i.Learn(c.name, c.values); err != nil {
			t.Errorf("%q: %v", c.values, err)
			continue
		}
		for _, v := range c.values {
			ns, err := i.Parse(v)
			if got := time.Unix(0, ns).UTC().Format(time.RFC3339); err != nil || got != want {
				t.Errorf("%q is %s, %v", v, got, err)
			}
		}
	}
}

// One unmistakable date decides about the others.
func TestAnImpossibleDateIsRejectedInEveryZone(t *testing.T) {
	for _, zone := range []*time.Location{nil, time.FixedZone("", 3600)} {
		for _, text := range []string{"2026-02-31T12:00:00Z", "2026-02-31T12:00:00+01:00", "2026-11-31 12:00", "31/11/2026 12:00:00"} {
			if ns, err := (&Instants{Zone: zone}).Parse(text); err == nil {
				t.Errorf("%s is read as %v", text, time.Unix(0, ns))
			}
		}
	}
}

func TestOrderOfDayAndMonth(t *testing.T) {
	i := Instants{}
	if err := i.Learn("date", []string{"05/06/2026 10:00", "13/06/2026 10:00"}); err != nil || i.Order != DayFirst {
		t.Fatal(i.Order, err)
	}
	ns, err := i.Parse("05/06/2026 10:00")
	if got := time.Unix(0, ns).UTC(); err != nil || got.Month() != time.June {
		t.Error(got, err)
	}
}

func TestAmbiguousTimes(t *testing.T) {
	for value, choice := range map[string]string{"05/06/2026 10:00": ChoiceOrder, "1500": ChoiceUnit} {
		i := Instants{}
		var unclear *AmbiguousError
		if err := i.Learn("timestamp", []string{value}); !errors.As(err, &unclear) || unclear.Choice != choice {
			t.Errorf("%s: %v", value, err)
		}
	}
	for _, bad := range []string{"yesterday", "2026-02-30 10:00:00", "2026-13-01 10:00:00", "2026-01-01 25:00:00", "2026-05-06 09:08:09 CEST", "10:00", "1.7E+12", "5"} {
		i := Instants{}
		_ = i.Learn("time", []string{"1778051289000", bad})
		if ns, err := i.Parse(bad); err == nil {
			t.Errorf("%q is %v", bad, time.Unix(0, ns).UTC())
		}
	}
}

// Each way to write an instant returns it.
func TestInstantsRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ms := rapid.Int64Range(firstEpoch*1000, lastEpoch*1000-1).Draw(t, "ms")
		at := time.UnixMilli(ms).In(time.FixedZone("", 900*rapid.IntRange(-48, 56).Draw(t, "zone")))
		text := rapid.SampledFrom([]string{
			at.Format(time.RFC3339Nano), at.Format("2006-01-02 15:04:05.000-0700"), at.UTC().Format("2006-01-02 15:04:05.000"),
			strconv.FormatInt(ms, 10), strconv.FormatFloat(float64(ms)/1000, 'f', 3, 64), strconv.FormatInt(ms*1000, 10),
			strings.Replace(at.Format("2006-01-02T15:04:05.000Z07:00"), ".", ",", 1),
		}).Draw(t, "text")
		i := Instants{}
		if err := i.Learn("time", []string{text}); err != nil {
			t.Fatal(text, err)
		}
		if got, err := i.Parse(text); err != nil || got != ms*1_000_000 {
			t.Fatalf("%s is %d, %v; want %d", text, got, err, ms*1_000_000)
		}
	})
}

func TestNumbers(t *testing.T) {
	for _, c := range []struct {
		comma          byte
		text, decimals string
	}{
		{0, "1234.5", "1234.5"},
		{0, "1,234.5", "1234.5"},
		{0, "1.234,5", "1234.5"},
		{0, "0,00123", "0.00123"},
		{0, "1 234,50", "1234.50"},
		{0, "1,234,567", "1234567"},
		{0, "-.5", "-0.5"},
		{0, "1.234", "1.234"},
		{0, "2.5e-06", "2.5e-06"},
		{'.', "1,234", "1234"},
		{',', "1,234", "1.234"},
		{',', "1.234", "1234"},
		{0, "1,234", ""}, // ambiguous
		{0, "1,23,456", ""},
		{0, "x", ""},
		{0, "", ""},
		{0, "NaN", ""},
	} {
		n := Numbers{Comma: c.comma}
		if got, err := n.Decimal(c.text); got != c.decimals || (err == nil) != (c.decimals != "") {
			t.Errorf("%q with %q: %q, %v; want %q", c.text, c.comma, got, err, c.decimals)
		}
	}
	n := Numbers{}
	for text, want := range map[string]int64{"12": 12, "012": 12, "1,234": 1234, "12.0": 12, "1.2e3": 1200, "1.5": -1, "1.234": -1, "1.234,0": 1234, "x": -1, "": -1} {
		if got, err := n.Whole(text); (err == nil) != (want >= 0) || err == nil && got != want {
			t.Errorf("%q is %d, %v", text, got, err)
		}
	}
}

func FuzzValues(f *testing.F) {
	f.Add("2026-05-06 07:08:09,5 +02", "1.234,5")
	f.Add("5/6/2026 1:00 PM", "1e400")
	f.Fuzz(func(t *testing.T, a, b string) {
		i, n := Instants{}, Numbers{}
		if i.Learn(a, []string{a, b}) == nil {
			_, _ = i.Parse(b)
		}
		n.Learn([]string{a, b})
		if text, err := n.Decimal(a); err == nil {
			if _, err := strconv.ParseFloat(text, 64); err != nil {
				t.Fatalf("%q became %q", a, text)
			}
		}
		_, _ = n.Whole(b)
	})
}
