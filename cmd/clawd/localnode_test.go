package main

import (
	"strings"
	"testing"
)

func TestTheFlagsOfAContainerNameItsNode(t *testing.T) {
	t.Setenv("CLAWD_HTTP_ADDR", "0.0.0.0:9000")
	for command, want := range map[string]string{
		"":                                 "http://127.0.0.1:9000",
		"/clawd serve":                     "http://127.0.0.1:9000",
		"/other serve --http-addr :1":      "http://127.0.0.1:9000",
		"/clawd serve --http-addr :9001":   "http://127.0.0.1:9001",
		"clawd serve --http-addr=[::]:443": "http://127.0.0.1:443",
		"/sbin/docker-init -- /clawd serve --http-addr 10.0.0.7:443 --tls-cert-file tls.crt": "https://10.0.0.7:443",
	} {
		cfg, err := settingsWith(serveFlags(strings.ReplaceAll(command+" ", " ", "\x00")))
		if got := cfg.settings.localURL(); err != nil || got != want {
			t.Errorf("%q: the node is at %s, %v; want %s", command, got, err, want)
		}
	}
}
