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
