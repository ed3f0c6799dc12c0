package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/format/document"
)

func TestShortSpellingsMeanTheSameInFlagsAndFiles(t *testing.T) {
	for _, c := range [][3]string{
		{"100k/1h", "capacity: 100k/1h", `"capacity":100000,"refill_rate":100000,"interval_seconds":3600}`},
		{"1.5M/month,warn_at=80%", "capacity: 1.5M\nwindow: month\nwarn_at: 80%", `"capacity":1500000,"window":{"unit":"month"},"warn_at":[0.8]}`},
		{"5/day", "capacity: 5 per day", `"capacity":5,"refill_rate":5,"interval_seconds":86400}`},
		{
			"money=25/month,warn_at=50%,warn_at=99.5%", "limits: [{name: money, unit: money, capacity: 25/month, warn_at: [50%, 99.5%]}]",
			`"limits":[{"name":"money","unit":"money","window":{"unit":"month"},"warn_at":[0.5,0.995],"capacity":"25"}]}`,
		},
		{
			"money=0.5/day@Europe/Berlin,models=gpt-5*", "limits: [{name: money-gpt-5, unit: money, capacity: 0.5, window: day@Europe/Berlin, models: gpt-5*}]",
			`"limits":[{"name":"money-gpt-5","unit":"money","models":["gpt-5*"],"window":{"unit":"day","zone":"Europe/Berlin"},"capacity":"0.5"}]}`,
		},
		{"tokens=2B,prepaid", "limits: [{name: tokens, capacity: 2B, prepaid: true}]", `"limits":[{"name":"tokens","unit":"tokens","capacity":2000000000,"prepaid":true}]}`},
	} {
		var flag policyValue
		if err := flag.Set(c[0]); err != nil {
			t.Fatalf("%s: %v", c[0], err)
		}
		f, err := document.Parse("p.yaml", []byte("name: p\n"+c[1]))
		if err != nil {
			t.Fatal(err)
		}
		read, err := policiesOf(f)
		if err != nil {
			t.Fatalf("%s: %v", c[1], err)
		}
		for _, p := range append(read, flag.policy) {
			if got, _ := json.Marshal(p); !strings.HasSuffix(string(got), c[2]) {
				t.Errorf("%s: got %s, want %s", c[0], got, c[2])
			}
		}
	}
	for _, text := range []string{"5m/1h", "k/1h", "1,5k/1h", "5/year", "5/1h,warn_at=%", "money=many/month"} {
		if flag := new(policyValue); flag.Set(text) == nil {
			t.Errorf("%s is read as %+v", text, flag.policy)
		}
	}
}
