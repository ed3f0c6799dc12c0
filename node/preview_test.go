package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

// Each case sends some traffic, previews a change, makes it, and sends the same traffic again in each of the next hours.
func TestAPreviewAgreesWithReplayedTraffic(t *testing.T) {
	const denied, allowed, unknown = "1 would be denied", "none would be denied", "cannot tell"
	bucket := func(size, seconds int) string {
		return fmt.Sprintf(`"capacity":%d,"refill_rate":%[1]d,"interval_seconds":%d`, size, seconds)
	}
	const (
		sliding = `"capacity":20,"interval_seconds":60,"algorithm":"sliding-window"`
		monthly = `"capacity":20,"window":{"unit":"month"}`
	)
	for _, c := range []struct {
		name, before, after string
		bursts              []int // of calls, 40 seconds apart
		want                string
	}{
		{"a lower amount", bucket(20, 60), bucket(5, 60), []int{20}, denied},
		{"a lower amount that suffices", bucket(20, 60), bucket(10, 60), []int{8}, allowed},
		{"a lower amount after the refill", bucket(20, 60), bucket(10, 60), []int{0, 0, 15, 1}, unknown},
		{"a higher amount", bucket(20, 60), bucket(40, 60), []int{20, 10}, allowed},
		{"a day", bucket(20, 60), bucket(20, 86400), []int{20}, denied},
		{"a day that is half used", bucket(20, 60), bucket(20, 86400), []int{10}, denied},
		{"a day that suffices", bucket(20, 60), bucket(500, 86400), []int{10}, allowed},
		{"a month", bucket(20, 60), monthly, []int{20}, denied},
		{"a shorter period", bucket(20, 60), bucket(20, 1), []int{20, 10}, allowed},
		{"a sliding window", bucket(20, 60), sliding, []int{20, 10}, unknown},
		{"a sliding window that suffices", bucket(20, 60), sliding, []int{10, 5}, allowed},
		{"a bucket", sliding, bucket(20, 60), []int{20}, allowed},
	} {
		t.Run(c.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				options := peered(t, "a")
				n, o := openReady(t, options), &operator{edgeCaller: edgeCaller{t: t}}
				policy := func(limit string) string {
					return `{"name":"p","match":"c:*","limits":[{"name":"r","unit":"requests",` + limit + `}]}`
				}
				replay := func() (denials int) {
					for i, calls := range c.bursts {
						time.Sleep(time.Duration(min(i, 1)) * 40 * time.Second) // of the bubble
						denials += calls - passing(t, []*Node{n}, "/v1/agents/c:1/consume", `{}`, calls)
					}
					return denials
				}
				o.change(n, "PUT /v1/policies/p "+policy(c.before))
				if denials := replay(); denials > 0 {
					t.Fatalf("the earlier limit denies %d calls", denials)
				}
				time.Sleep(time.Second) // of the bubble; the calls reach the disk
				preview := `POST /v1/effects {"put":[` + policy(c.after) + `]}`
				o.expect(n, preview, c.want)
				if answer := o.want(http.StatusOK, n, preview); c.after == monthly && strings.Contains(answer, `"lifts":true`) {
					t.Errorf("a longer period counts as a lift: %s", answer)
				}
				o.change(n, "PUT /v1/policies/p "+policy(c.after))
				denials := 0
				for range 3 {
					closeNode(t, n)       // An hour of its timers would take seconds.
					time.Sleep(time.Hour) // of the bubble
					n = openReady(t, options)
					denials += replay()
				}
				// The cases in which the node cannot tell are those that it would be wrong to call harmless.
				if (denials == 0) != (c.want == allowed) {
					t.Errorf("the preview says %q, and the new limit denies %d calls", c.want, denials)
				}
			})
		})
	}
}

func TestAPreviewNamesSettingsWithoutEffect(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, o := openReady(t, peered(t, "a")), &operator{edgeCaller: edgeCaller{t: t}}
		const rate = `"capacity":2,"refill_rate":2,"interval_seconds":60`
		o.change(n, `PUT /v1/policies/m {"match":"user:*",`+rate+`}`, `PUT /v1/pools/search {"capacity_per_second":5}`)
		for fields, want := range map[string]string{
			`"name":"p","match":"sp:* "`:                "begins or ends with white space",
			`"name":"z","match":"user:*"`:               "z and m both have the pattern user:*, and only m gets",
			`"name":"a","match":"user:*"`:               "a and m both have the pattern user:*, and only a gets",
			`"name":"p","pool":"serach"`:                "There is no pool serach",
			`"name":"p","match":"sp:*","pool":"search"`: `"effects":[]`,
		} {
			o.expect(n, `POST /v1/effects {"put":[{`+fields+","+rate+`}]}`, want)
		}
	})
}

func TestAStoppedAgentIsMarkedAndPromisedNoCall(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, o := openReady(t, peered(t, "a")), &operator{edgeCaller: edgeCaller{t: t}}
		o.change(n, "POST /v1/agents/bot:1/consume", "POST /v1/agents/other/consume", "POST /v1/agents/bot:*/stop")
		time.Sleep(5 * time.Second) // of the bubble
		for _, query := range []string{"", "?top=5"} {
			_, list := call[wire.AgentList](t, http.MethodGet, n.HTTPAddr(), "/v1/agents"+query, nil)
			stopped := make(map[string]bool)
			for _, a := range list.Agents {
				stopped[a.Agent] = a.Stopped
			}
			if got := fmt.Sprint(stopped); got != "map[bot:1:true other:false]" {
				t.Errorf("with %q, the stopped agents are %s", query, got)
			}
		}
		if why := strings.Join(explanationOf(t, n, "bot:1").Why, " "); strings.Contains(why, "passes now") {
			t.Errorf("the explanation is %q", why)
		}
	})
}
