package wire

import "testing"

// Both SDKs test the same values.
func TestFitAgentChangesOnlyInvalidNames(t *testing.T) {
	for key, want := range map[string]string{"login:ü": "login:ü", "a\nb": "a~7e18f737311b2dc3b2f269dd78396b03"} {
		if got := FitAgent(key); got != want {
			t.Errorf("%q: got %q, want %q", key, got, want)
		}
	}
}
