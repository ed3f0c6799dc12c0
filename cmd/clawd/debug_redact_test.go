package main

import "testing"

func TestABundleHasOnlyTheHostOfTheWebhook(t *testing.T) {
	for text, want := range map[string]string{
		`"webhook_url": { "value": "https://example.com/T0/x9" }`: `"webhook_url": { "value": "https://example.com/[REDACTED]" }`,
		"--webhook-url=https://example.com?k=x9 --name=a":         "--webhook-url=https://example.com?[REDACTED] --name=a",
	} {
		if got := string(new(redactor).clean([]byte(text))); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
