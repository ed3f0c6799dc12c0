package ratelimit

import (
	"math"
	"testing"
)

func TestMoneyHasItsCurrencyAndSensibleDigits(t *testing.T) {
	for _, c := range []struct {
		nano           int64
		currency, want string
	}{
		{0, "", "$0.00"},
		{24_500_000_000, "USD", "$24.50"},
		{104_584_167_650, "USD", "$104.58"},
		{999_600_000, "USD", "$1.00"},
		{7_500_000, "EUR", "0.0075 EUR"},
		{123_456, "USD", "$0.000123"},
		{1, "USD", "$0.000000001"},
		{-500_000_000, "USD", "-$0.50"},
		{math.MinInt64, "USD", "-$9223372036.85"},
	} {
		if got := Money.Text(c.nano, c.currency); got != c.want {
			t.Errorf("%d: got %s, want %s", c.nano, got, c.want)
		}
		if back, err := Money.ParseAmount(Money.Decimal(c.nano)); c.nano != math.MinInt64 && (err != nil || back != c.nano) {
			t.Errorf("%d is read back as %d, %v", c.nano, back, err)
		}
	}
}
