package ratelimit

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestOnlyANewBillingDayBeginsANewSum(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		draw := func(name string) *Policy {
			s := LimitSpec{Name: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "limit"), Capacity: WholeQuantity(10)}
			s.Window = &Window{Unit: Monthly, Zone: rapid.SampledFrom([]string{"", "Asia/Tokyo", "America/Denver"}).Draw(t, "zone")}
			s.Window.Anchor.Day = rapid.SampledFrom([]int{0, 10}).Draw(t, "anchor")
			return &Policy{Name: name, Limits: []LimitSpec{s}}
		}
		plans := map[string]*Policy{"free": draw("free"), "pro": draw("pro")}
		now := time.Date(2026, 12, 31, 14, 0, 0, 0, time.UTC)
		a := &Assignment{Policy: "free"}
		running := func() (key string, start int64) {
			s := &a.Apply(plans[a.Policy]).Limits[0]
			start, _ = newBudget(s).bounds(now.UnixMilli())
			return s.key(), start
		}
		for range 30 {
			now = now.Add(time.Duration(rapid.IntRange(0, 300).Draw(t, "hours")) * time.Hour)
			key, start := running()
			name := rapid.SampledFrom([]string{"free", "pro"}).Draw(t, "plan")
			renews := false
			if rapid.Bool().Draw(t, "assigns") {
				next := &Assignment{Policy: name, MonthStart: rapid.SampledFrom([]int{0, 17, 31}).Draw(t, "day")}
				next.Continue(plans[name], Change{Before: new(a.Apply(plans[a.Policy])), Replaced: a, Now: now})
				renews = next.MonthStart != 0 && next.MonthStart != a.MonthStart
				a = next
			} else {
				edited := draw(name)
				edited.Continue(plans[name], now)
				if next := a.AfterEdit(plans[name], edited, now); next != nil && name == a.Policy {
					a = next
				}
				plans[name] = edited
			}
			newKey, newStart := running()
			isRecent := newStart > start && now.UnixMilli()-newStart <= 2*dayMS+time.Hour.Milliseconds()
			isExpected := newStart == start || renews && isRecent
			if newKey != key || !isExpected {
				t.Fatalf("at %v, the sum %s from %v became %s from %v", now, key, time.UnixMilli(start), newKey, time.UnixMilli(newStart))
			}
		}
	})
}

// An edit from weeks back to months ends the running period three days earlier. An agent without an
// assignment then loses its top-up with the period, so an agent with its own billing day must, too.
func TestAnEditCarriesNoTopUpIntoTheNextPeriod(t *testing.T) {
	plan := func(unit CalendarUnit) *Policy {
		return &Policy{Name: "pro", Limits: []LimitSpec{{Name: "b", Capacity: WholeQuantity(40), Terms: Terms{Window: &Window{Unit: unit}}}}}
	}
	now := time.Date(2023, 11, 14, 22, 0, 0, 0, time.UTC)
	a, was := &Assignment{Policy: "pro", MonthStart: 17}, plan(Monthly)
	for _, is := range []*Policy{plan(Weekly), plan(Monthly)} {
		is.Continue(was, now)
		a, was = a.AfterEdit(was, is, now), is
	}
	next := newBudget(&a.Apply(was).Limits[0]).Period(time.Date(2023, 11, 18, 0, 0, 0, 0, time.UTC).UnixMilli())
	if start := time.UnixMilli(next.Start).UTC(); start.Day() != 17 || len(next.Ended) != 0 {
		t.Errorf("the period from %v gets the top-ups of %v; want a period from the 17th that gets none", start, next.Ended)
	}
}
