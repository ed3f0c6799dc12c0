package service

import (
	"net/http"
	"net/url"
	"testing"
	"testing/synctest"

	"golang.org/x/text/unicode/norm"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// spelled returns the path of a name in a Unicode form.
func spelled(form norm.Form, name string) string { return url.PathEscape(form.String(name)) }

// A stop is ended under either spelling.
func TestStopsMatchBothSpellings(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		u := newVirtualUser(t, thousandAnHour)
		for _, forms := range [][2]norm.Form{{norm.NFD, norm.NFC}, {norm.NFC, norm.NFD}} {
			path := "/v1/agents/" + spelled(forms[0], "zoë")
			if status, _ := call[wire.Stop](u, http.MethodPost, path+"/stop", nil); status != http.StatusOK || u.consume(spelled(forms[1], "zoë"), 1) {
				t.Errorf("the agent is not stopped: %d", status)
			}
			path = "/v1/agents/" + spelled(forms[1], "zoë")
			if status, _ := call[wire.Stop](u, http.MethodPost, path+"/resume", nil); status >= 300 || !u.consume(spelled(forms[0], "zoë"), 1) {
				t.Errorf("the agent is not resumed: %d", status)
			}
		}
	})
}

// A policy with an accented letter applies to an agent in both spellings.
func TestPoliciesMatchBothSpellings(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		u := newVirtualUser(t, thousandAnHour)
		for i, form := range []norm.Form{norm.NFC, norm.NFD} {
			p := ratelimit.Policy{Name: "p" + string(rune('0'+i)), Match: form.String("é") + string(rune('0'+i)) + "*", Capacity: 5, RefillRate: 1, IntervalSeconds: ratelimit.Whole(3600)}
			if _, err := u.service.Service.Admin.PutPolicy(t.Context(), api.DefaultTenant, p, api.Condition{}); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range []string{"é0-a", "é1-a"} {
			if !u.consume(spelled(norm.NFD, name), 4) || u.consume(spelled(norm.NFC, name), 4) {
				t.Errorf("%s: the policy does not apply to both spellings", name)
			}
		}
	})
}
