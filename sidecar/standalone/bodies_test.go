package standalone

import (
	"encoding/json"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/sidecar"
)

func TestTheStreamHasTheBodiesOfTheRequests(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s settlement
		s.used.Model = rapid.OneOf(rapid.Just("gpt-4o"), rapid.String()).Draw(t, "model")
		s.used.ServiceTier = rapid.SampledFrom([]string{"", "", "flex"}).Draw(t, "tier")
		usage := reflect.ValueOf(&s.used.Usage).Elem()
		for i := range usage.NumField() { // also a number that is added later
			if field := usage.Field(i); field.CanUint() {
				field.SetUint(rapid.Uint64Range(0, 1000).Draw(t, usage.Type().Field(i).Name))
			}
		}
		body, err := s.body()
		if got := new(client.Settlement); err != nil || json.Unmarshal(body, got) != nil || !reflect.DeepEqual(got, s.request()) {
			t.Fatalf("%+v became %s, %v", s.used, body, err)
		}
		h := sidecar.Hold{Tokens: rapid.Int64Min(1).Draw(t, "tokens"), Money: rating.Nano(rapid.Int64Range(0, 1e12).Draw(t, "money"))}
		if got := new(client.HoldRequest); json.Unmarshal(holdBody(&h), got) != nil || !reflect.DeepEqual(*got, holdRequest(&h)) {
			t.Fatalf("%+v became %s", h, holdBody(&h))
		}
	})
}
