package decimal

import (
	"errors"
	"math/big"
	"regexp"
	"strings"
	"testing"
)

var grammar = regexp.MustCompile(`^-?[0-9]+(\.[0-9]+)?([eE][-+]?[0-9]+)?$`)

// FuzzParse compares the parser with math/big.
func FuzzParse(f *testing.F) {
	for _, s := range []string{
		"0", "-0.0", "007", "0.06", "5e-05", "1E+3", "1.", ".5", "+1", "1e", "1_0", "1e1_0", "0e999999999999999999999",
		"9223372036.854775807", "9223372036.854775808", "-9223372036.854775808", "0.0000000001", "120e-10", "0e18700000000000000000A",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		n, ok := Parse(s)
		if ok != grammar.MatchString(s) {
			t.Fatalf("%q is accepted: %v", s, ok)
		}
		if !ok || len(s) > 64 || max(n.Exponent, -n.Exponent) > maxExponent/2 || n.Digits == "" {
			return
		}
		want, _ := new(big.Rat).SetString(s)
		if got, _ := new(big.Rat).SetString(n.String()); got.Cmp(want) != 0 {
			t.Fatalf("%q is read as %s", s, n)
		}
		want.Mul(want, big.NewRat(1e9, 1))
		var wantErr error
		if !want.IsInt() {
			wantErr = ErrPlaces
		} else if !want.Num().IsInt64() {
			wantErr = ErrRange
		}
		if got, err := n.Scaled(9); !errors.Is(err, wantErr) || err == nil && got != want.Num().Int64() {
			t.Fatalf("%q has %d billionths, %v; want %s, %v", s, got, err, want, wantErr)
		}
	})
}

func TestAWholeNumberHasAnyNotation(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "-0.0": 0, "0e5": 0, "5.0": 5, "-5.00": -5, "1e2": 100, "1.5e1": 15, "1500e-2": 15, "0.0005e4": 5, "1E+3": 1000, "999999999999999999": 999999999999999999,
	} {
		if got, ok := ParseWhole(text); !ok || got != want {
			t.Errorf("%s is %d %v, want %d", text, got, ok, want)
		}
	}
	for _, text := range []string{"5.5", "1e-1", "15e-2", "1e19", "1e999999999999999999999", "1e999999", "1e-999999", "9999999999999999999", "0.1e0"} {
		if got, ok := ParseWhole(text); ok {
			t.Errorf("%s is taken for %d", text, got)
		}
	}
}

func TestManyDigitsDoNotOutweighALargerExponent(t *testing.T) {
	zeros := strings.Repeat("0", maxExponent)
	if got, ok := ParseWhole("1" + zeros + "e-5000"); ok {
		t.Errorf("1e-4000 is taken for %d", got)
	}
	if got, ok := ParseWhole("7" + zeros + zeros + "e-2000"); !ok || got != 7 {
		t.Errorf("7 is taken for %d, %v", got, ok)
	}
}
