package document

import (
	"strings"
	"testing"
)

func TestTooManyValuesAreRejectedBeforeParsing(t *testing.T) {
	for _, text := range []string{strings.Repeat("- a\n", maxValues), "[" + strings.Repeat("0,", maxValues) + "0]"} {
		if _, err := Parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), "split it") {
			t.Errorf("%.20q: %v", text, err)
		}
	}
}
