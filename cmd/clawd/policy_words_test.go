package main

import (
	"strings"
	"testing"
)

func TestPoliciesInWords(t *testing.T) {
	for flag, want := range map[string]string{
		"1000/1h,match=user:*":                     "Each agent whose name matches user:* may use 1000 tokens per hour.",
		"1/90s,capacity=20,match=ann":              "The agent named ann may use 1 token per 90 seconds (up to 20 tokens at once).",
		"5/10m,algorithm=sliding-window":           "may use 5 tokens in any 10 minutes.",
		"5/1d,algorithm=fixed-window":              "may use 5 tokens per day (in fixed windows).",
		"0.5/1s,capacity=3":                        "may use 0.5 tokens per second (up to 3 tokens at once).",
		"requests=60/1m,concurrency=10":            "may use 60 requests per minute, and 10 reservations at a time.",
		"money=5,window=day@Asia/Tokyo":            "may use $5.00 per calendar day (Asia/Tokyo).",
		"money=0.005/run":                          "may use $0.005 per run.",
		"money=2,prepaid":                          "may use a prepaid balance that begins with $2.00.",
		"money=9/month,models=gpt-5*,mode=strict":  "per calendar month (UTC; for gpt-5*; strict).",
		"output_tokens=5/1m,scope=session,shadow":  "5 output tokens per minute (for each session; recorded, but not enforced).",
		"5/1m,shadow=true":                         "denies nothing.",
		"tokens=9/1h,on_exhaustion=allow_and_flag": "(further calls pass with a flag).",
	} {
		var v policyValue
		if err := v.Set(flag); err != nil {
			t.Fatalf("%s: %v", flag, err)
		}
		if got := strings.Join(policyWords{policy: &v.policy}.sentences(), " "); !strings.Contains(got, want) {
			t.Errorf("%s: %s\nwant: %s", flag, got, want)
		}
	}
}
