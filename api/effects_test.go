package api

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

func TestTheHeaderOfEffectsIsBoundedASCII(t *testing.T) {
	effect := wire.Effect{Kind: wire.EffectLimitEnds, Owner: "zoë 🙂\r\n\x7f", Text: "zoë loses the limit of €5.00 per day."}
	for _, count := range []int{1, 100} {
		header := effectsHeader(slices.Repeat([]wire.Effect{effect}, count))
		var got []wire.Effect
		if err := json.Unmarshal([]byte(header), &got); err != nil || got[0] != effect {
			t.Fatalf("%s: %v", header, err)
		}
		if len(header) > maxEffectsBytes || strings.ContainsFunc(header, func(r rune) bool { return r < ' ' || r > '~' }) {
			t.Errorf("the header has %d bytes: %q", len(header), header)
		}
		if saysSo := got[len(got)-1].Kind == wire.EffectNotShown; saysSo != (count > 1) {
			t.Errorf("the header for %d effects is %s", count, header)
		}
	}
}

// slowTeams needs half a second of its own clock to find an effect.
type slowTeams struct {
	Teams
	now time.Time
}

func (s *slowTeams) Change(context.Context, ChangeCall, wire.Change) (wire.Changed, error) {
	s.now = s.now.Add(500 * time.Millisecond)
	return wire.Changed{Effects: []wire.Effect{{Kind: wire.EffectBillRises}}}, nil
}

func TestASeriesOfWritesSpendsATenthOfItsTimeOnEffects(t *testing.T) {
	began := time.Unix(1e9, 0)
	teams := &slowTeams{now: began}
	reporter := newEffectReporter(teams, func() time.Time { return teams.now })
	kind := func(tenant string) string {
		return reporter.find(t.Context(), ChangeCall{Tenant: tenant}, wire.Change{})[0].Kind
	}
	found := 0
	for range 1000 { // the writes themselves take 100 seconds
		if kind("busy") == wire.EffectBillRises {
			found++
		}
		teams.now = teams.now.Add(100 * time.Millisecond)
	}
	spent, share := time.Duration(found)*500*time.Millisecond, teams.now.Sub(began)/effectsShare
	if spent < share || spent > share+2*effectsTimeout { // the allowance is full at first
		t.Errorf("effects have taken %v, and their share is %v", spent, share)
	}
	if kind("other") != wire.EffectBillRises {
		t.Error("one tenant has used the time of another")
	}
}

func TestAClientCanDoWithoutTheEffects(t *testing.T) {
	for prefer, wantsEffects := range map[string]bool{
		"":                                     true,
		"effects=all":                          true,
		"return=minimal; effects=none":         true, // a parameter of another preference
		wire.PreferNoEffects:                   false,
		`respond-async, Effects = "none"; a=b`: false,
	} {
		teams := new(slowTeams)
		reporter := newEffectReporter(teams, func() time.Time { return teams.now })
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, "/v1/policies/p", nil)
		r.Header.Set("Prefer", prefer)
		written := false
		err := reporter.around(w, r, wire.Change{}, func() error {
			written = true
			return nil
		})
		searched, stated := !teams.now.IsZero(), w.Header().Get(wire.HeaderEffects) != ""
		if err != nil || !written || searched != wantsEffects || stated != wantsEffects {
			t.Errorf("Prefer: %s: written %v, effects searched %v and stated %v, %v", prefer, written, searched, stated, err)
		}
	}
}
