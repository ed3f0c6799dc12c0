package ratelimit

import (
	"math/big"
	"testing"
)

// Quantities keep their value and their order on both sides of the point from which they are whole.
func FuzzQuantity(f *testing.F) {
	f.Add("9222999999.999999999", "9223000000")
	f.Add("9223000001", "9223000000")
	f.Add("1e12", "0.5")
	f.Add("9223372036", "9223372037")
	f.Add("9223000000.5", "1e15")
	f.Fuzz(func(t *testing.T, a, b string) {
		var qs [2]Quantity
		var exact [2]*big.Rat
		for i, text := range []string{a, b} {
			q, err := ParseQuantity(text)
			if err != nil || q == 0 {
				return
			}
			want, _ := new(big.Rat).SetString(text)
			if got, _ := new(big.Rat).SetString(q.String()); got.Cmp(want) != 0 || q.Whole() != want.IsInt() {
				t.Fatalf("%s is read as %v", text, q)
			}
			if q.Whole() && q <= WholeQuantity(2*MaxBudget) && (Tokens.Amount(q) != want.Num().Int64()*Token || Tokens.Quantity(Tokens.Amount(q)) != q) {
				t.Fatalf("%v is %d µtok", q, Tokens.Amount(q))
			}
			qs[i], exact[i] = q, want
		}
		if (qs[0] < qs[1]) != (exact[0].Cmp(exact[1]) < 0) {
			t.Fatalf("%v are in the wrong order", qs)
		}
	})
}
