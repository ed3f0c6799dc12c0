package admin

import (
	"strings"
	"testing"
)

func TestAPatternThatLooksLikeANetworkGetsAdvice(t *testing.T) {
	for pattern, want := range map[string]string{
		"ip:10.0.0.0/8":         "Did you mean ip:10.*?",
		"login:192.168.7.0/24":  "Did you mean login:192.168.7.*?",
		"ip:172.16.0.0/12":      "name the agent after its network",
		"ip:2001:db8::/32":      "name the agent after its network",
		"ip:2001:db8:1:2::/64":  "",
		"ip:10.*":               "",
		"models/gemini-2.5/001": "",
	} {
		if got := networkAdvice(pattern); !strings.HasSuffix(strings.TrimSuffix(got, "."), want) || want == "" && got != "" {
			t.Errorf("%s: %q, want %q", pattern, got, want)
		}
	}
}
