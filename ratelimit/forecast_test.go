package ratelimit

import (
	"math"
	"testing"
)

func TestForecast(t *testing.T) {
	for name, c := range map[string]struct {
		since, now Reading
		size, want int64 // want 0: no forecast
	}{
		"half in a third of the period": {Reading{0, 0}, Reading{10, 50}, 100, 20},
		"only the recent rate counts":   {Reading{9, 10}, Reading{10, 40}, 100, 12},
		"lasts exactly":                 {Reading{0, 0}, Reading{15, 50}, 100, 0},
		"idle":                          {Reading{5, 90}, Reading{10, 90}, 100, 0},
		"refunded":                      {Reading{5, 90}, Reading{10, 80}, 100, 0},
		"exhausted":                     {Reading{0, 0}, Reading{10, 120}, 100, 0},
		"the clock went back":           {Reading{11, 0}, Reading{10, 50}, 100, 0},
		"the largest budget":            {Reading{0, 0}, Reading{10, 1}, math.MaxInt64, 0},
	} {
		if at, ok := Forecast(c.since, c.now, c.size, 30); at != c.want || ok != (c.want != 0) {
			t.Errorf("%s: %d, %v; want %d", name, at, ok, c.want)
		}
	}
}

func TestTheTrendHasTheRecentRate(t *testing.T) {
	const hour, start = 3_600_000, 1_000_000_000
	month := &Period{Start: start, End: start + 720*hour} // a step has 30 hours
	steady := make([][2]int64, 300)
	for h := range steady {
		steady[h] = [2]int64{int64(h), 10}
	}
	for name, c := range map[string]struct {
		calls       [][2]int64 // hour and amount
		now         int64
		least, most int64 // expected in the next 100 hours
	}{
		"steady":                      {steady, 300, 990, 1010},
		"stopped days ago":            {steady, 400, 0, 0},
		"a first burst late":          {[][2]int64{{600, 800}}, 600, 800, 100_000},
		"a burst after a quiet month": {[][2]int64{{1, 10}, {600, 900}}, 600, 3000, 3000},
	} {
		var trend Trend
		spent := int64(0)
		for _, call := range c.calls {
			trend.Observe(Reading{start + call[0]*hour, spent}, month)
			spent += call[1]
		}
		now := Reading{start + c.now*hour, spent}
		if got := Expected(trend.Since(now, month, start), now, now.At+100*hour); got < c.least || got > c.most {
			t.Errorf("%s: %d are expected, want %d to %d", name, got, c.least, c.most)
		}
	}
}
