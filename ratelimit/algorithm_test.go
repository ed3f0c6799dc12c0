package ratelimit

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
)

func TestAWindowIsRefusedWithARemedyWhereItCannotWork(t *testing.T) {
	const window = `"capacity":5,"interval_seconds":60,"algorithm":"sliding-window"`
	for text, remedy := range map[string]string{
		window:                         "",
		window + `,"refill_rate":5`:    "",
		window + `,"shadow":true`:      "",
		window + `,"refill_rate":6`:    "remove it, or use token-bucket",
		window + `,"mode":"strict"`:    "use token-bucket, or a budget",
		window + `,"pool":"providers"`: "use token-bucket, or put the window into limits",
		window + `,"max_rate":9`:       "use token-bucket, or put the window into limits",

		`"capacity":5,"algorithm":"sliding-window"`:                                            "the length of the window",
		`"capacity":5,"interval_seconds":60,"algorithm":"sliding"`:                             "token-bucket, fixed-window or sliding-window",
		`"capacity":5,"interval_seconds":0.5,"algorithm":"fixed-window"`:                       "use sliding-window for a fraction",
		`"capacity":5,"window":{"unit":"day"},"algorithm":"fixed-window"`:                      "has no effect",
		`"limits":[{"name":"a","capacity":5,"refill_rate":5,"window":{"unit":"sliding"}}]`:     "set algorithm to sliding-window",
		`"limits":[{"name":"a","unit":"requests",` + window + `}]`:                             "",
		`"algorithm":"fixed-window","limits":[{"name":"a","capacity":5}]`:                      "the length of the window",
		`"limits":[{"name":"a","unit":"concurrency","capacity":5,"algorithm":"fixed-window"}]`: "not for budgets or concurrency",
	} {
		var p Policy
		if err := json.Unmarshal([]byte(`{"name":"p",`+text+`}`), &p); err != nil {
			t.Fatal(err)
		}
		err := p.Validate()
		if (err == nil) != (remedy == "") || err != nil && !strings.Contains(err.Error(), remedy) {
			t.Errorf("%s: %v, want %q", text, err, remedy)
		}
		if short := p.WithoutWindowRefills(); err == nil && !reflect.DeepEqual(short, p.WithWindowRefills().WithoutWindowRefills()) {
			t.Errorf("%s changes when a node stores and loads it", text)
		}
	}
}

func FuzzTheKeyOfANamedLimitNamesItAgain(f *testing.F) {
	f.Add("export", int64(5), int64(3600), uint8(2))
	f.Add("", int64(100), int64(60), uint8(1))
	f.Add(strings.Repeat("ä", 60), int64(MaxTokens), int64(86400*365), uint8(0))
	f.Fuzz(func(t *testing.T, name string, tokens, seconds int64, algorithm uint8) {
		if tokens <= 0 || tokens > MaxTokens || seconds <= 0 || seconds > 86400*365 {
			return
		}
		p := windowPolicy(tokens, Whole(seconds), []string{TokenBucket, FixedWindow, SlidingWindow}[algorithm%3])
		if p.Validate() != nil {
			return
		}
		want := p.Limit()
		want.Name = InlineName(name)
		key := string(want.AppendInline(nil))
		if got, err := ParseInline(key); err != nil || got != want || InlineName(want.Name) != want.Name {
			t.Fatalf("%+v becomes %+v, %v", want, got, err)
		}
		if _, err := ParseInline(key[:len(key)-1]); !errors.Is(err, ErrInvalidInline) {
			t.Errorf("a truncated key gives %v", err)
		}
	})
}

func TestLongNamesThatBeginAlikeStayApart(t *testing.T) {
	route := strings.Repeat("/segment", 10)
	if a, b := InlineName(route+"/a"), InlineName(route+"/b"); a == b || len(a) > maxInlineName {
		t.Errorf("the names are %q and %q", a, b)
	}
}
