package main

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/test/variant"
)

func TestSettlementInEveryForm(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, err := parseSettlement([]string{variant.Number(t, 10)}, variant.Number(t, 2))
		if err != nil || *s.Tokens != 10 || s.Amounts.Money.String() != "2" {
			t.Fatalf("%+v, %v", s, err)
		}
	})
}
