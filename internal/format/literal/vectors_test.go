package literal

import (
	"encoding/json"
	"os"
	"testing"
)

// The SDKs read values with code of their own, and test it with the same cases.
func TestVectorsOfTheSDKs(t *testing.T) {
	data, err := os.ReadFile("../../../sdk/vectors.json")
	if err != nil {
		t.Fatal(err)
	}
	var vectors struct {
		Durations []struct {
			Text    string
			Seconds *float64
		}
		Numbers []struct {
			Text   string
			Number *int64
		} `json:"whole_numbers"`
	}
	if err := json.Unmarshal(data, &vectors); err != nil || len(vectors.Durations) == 0 || len(vectors.Numbers) == 0 {
		t.Fatalf("no cases: %v", err)
	}
	for _, c := range vectors.Durations {
		if d, err := Duration(c.Text); (err != nil) != (c.Seconds == nil) || err == nil && d.Seconds() != *c.Seconds {
			t.Errorf("%q: %v, %v", c.Text, d, err)
		}
	}
	for _, c := range vectors.Numbers {
		if n, err := Whole(c.Text); (err != nil) != (c.Number == nil) || err == nil && n != *c.Number {
			t.Errorf("%q: %v, %v", c.Text, n, err)
		}
	}
}
