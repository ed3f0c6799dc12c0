package replay

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/cli/trace"
)

// published writes an invented trace of a published format.
func published(format string) string {
	chance := rand.New(rand.NewPCG(7, 7))
	var b strings.Builder
	line := func(f string, args ...any) { fmt.Fprintf(&b, f+"\n", args...) }
	switch format {
	case trace.Counts:
		line("second,agent,requests,tokens")
		for second := 100; second < 160; second++ {
			for _, agent := range []string{"c", "a", "b"} {
				line("%d,%s,%d,%d", second, agent, []int{0, 0, 1, 3, 9}[chance.IntN(5)], chance.IntN(99))
			}
		}
		line("130,a,4,5")
	case trace.Azure:
		line("TIMESTAMP,ContextTokens,GeneratedTokens")
		at := 0.0
		for range 400 {
			at += chance.ExpFloat64() / 6
			line("2023-11-16 18:%02d:%010.7f,%d,%d", 17+int(at/60), at-60*float64(int(at/60)), chance.IntN(999), chance.IntN(99))
		}
	case trace.BurstGPT:
		line("Timestamp,Model,Request tokens,Response tokens,Total tokens,Log Type")
		at := 5.0
		for range 400 {
			at += []float64{0, 0, 0, 0.5, 1}[chance.IntN(5)]
			line("%v,%s,472,18,490,Conversation log", at, []string{"ChatGPT", "GPT-4"}[chance.IntN(2)])
		}
	case trace.Mooncake:
		at := 0
		for range 400 {
			at += []int{0, 0, 1, 300, 500}[chance.IntN(5)]
			line(`{"timestamp": %d, "input_length": 6755, "output_length": 500, "hash_ids": [0, 1, 2]}`, at)
		}
	case trace.ServeGen:
		line("window_start_s,client,rate_rps,cv")
		for _, window := range []int{0, 600} {
			for client, rate := range []float64{2, 0.5, 0, 1} {
				line("%d,%d,%v,%v", window, client, rate, []float64{1.5, 0.4, 1, 0}[client])
			}
		}
	}
	return b.String()
}

// The results of published traces change only with the controller, whether their format is named or detected.
func TestPublishedTraces(t *testing.T) {
	for format, want := range map[string]string{
		trace.Counts:   `{"offered":464,"admitted":249,"throttled":215,"throttle_rate":0.46336206896551724,"overload_share":0.06166666666666667,"p99_ms":763,"protected_throttled_rate":0.1393805309734513,"forecast_rrmse_1s":0,"forecast_rrmse_30s":0,"p95_coverage":0}`,
		trace.Azure:    `{"offered":400,"admitted":304,"throttled":96,"throttle_rate":0.24,"overload_share":0.013888888888888888,"p99_ms":674,"protected_throttled_rate":0.09935897435897435,"forecast_rrmse_1s":0,"forecast_rrmse_30s":0,"p95_coverage":0}`,
		trace.BurstGPT: `{"offered":400,"admitted":351,"throttled":49,"throttle_rate":0.1225,"overload_share":0.0067226890756302525,"p99_ms":625,"protected_throttled_rate":0.06606606606606606,"forecast_rrmse_1s":0,"forecast_rrmse_30s":0,"p95_coverage":0}`,
		trace.Mooncake: `{"offered":400,"admitted":283,"throttled":117,"throttle_rate":0.2925,"overload_share":0.045454545454545456,"p99_ms":725,"protected_throttled_rate":0.11619718309859155,"forecast_rrmse_1s":0,"forecast_rrmse_30s":0,"p95_coverage":0}`,
		trace.ServeGen: `{"offered":4219,"admitted":3751,"throttled":468,"throttle_rate":0.11092675989570988,"overload_share":0.0036666666666666666,"p99_ms":575,"protected_throttled_rate":0.05400981996726712,"forecast_rrmse_1s":0.6933204858661554,"forecast_rrmse_30s":0.8138989119661906,"p95_coverage":0.9611842105263158}`,
	} {
		for _, named := range []string{format, ""} {
			l, err := Read(Source{File: format, Input: strings.NewReader(published(format)), Format: named, Seed: 3})
			if err != nil {
				t.Errorf("%s: %v", format, err)
				continue
			}
			got, err := json.Marshal(played(t, l, Options{Capacity: 5, Nodes: 3, Placement: Spread, NoTransfers: true, Seed: 3}))
			if err != nil || string(got) != want {
				t.Errorf("%s: %v\ngot  %s\nwant %s", format, err, got, want)
			}
		}
	}
}
