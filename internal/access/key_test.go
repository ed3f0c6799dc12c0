package access

import (
	"strings"
	"testing"
)

func FuzzTheQuickSearchMissesNoSecret(f *testing.F) {
	const id, secret = "0123456789abcdef", "abcdefghijklmnop"
	for _, text := range []string{
		"ock_" + id + "_" + secret, `{"a_b":"x_ock_` + id + "_" + secret, "100%_ock%5f" + id + "%5F" + secret,
		"_owner_1700000000_" + secret, "ock_" + id + maskedSecret, `{"agent":"nobody","input_tokens":1}`,
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		isLongEnough := len(text) > len(keyPrefix)+idLen
		hasSecret := secrets().MatchString(text) || maskedKeys().MatchString(text)
		if isLongEnough && hasSecret && !mayContainSecret(text) {
			t.Errorf("the secret in %q was missed", text)
		}
	})
}

func BenchmarkContainsSecret(b *testing.B) {
	for name, item := range map[string]string{
		"checks": `{"agent":"bench-00042","tokens":1},`,
		"events": `{"event_id":"run-42","agent":"bench-00042","model":"model-1","input_tokens":1000,"output_tokens":200},`,
	} {
		body := strings.Repeat(item, 1000)
		b.Run("1000 "+name, func(b *testing.B) {
			for b.Loop() {
				if ContainsSecret(body) {
					b.Fatal("the body has no secret")
				}
			}
		})
	}
}
