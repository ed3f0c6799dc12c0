package sysnet

import (
	"strings"
	"testing"
)

func TestCommandGetsItsInputAsAFile(t *testing.T) {
	if out, err := run([]byte("root"), "cat", inputFile); string(out) != "root" || err != nil {
		t.Errorf("got %q, %v", out, err)
	}
}

func FuzzProxyNeedsItsSwitch(f *testing.F) {
	f.Add("<dictionary> {\nHTTPSProxy : a.test\nExceptionsList : <array> {\n0 : 1.2.3.4.5/8\n}\n}\n}")
	f.Fuzz(func(t *testing.T, text string) {
		p := System(func([]byte, ...string) ([]byte, error) { return []byte(text), nil }).Proxies()
		if p.HTTPS != "" && !strings.Contains(text, "Enable : 1") {
			t.Errorf("got %+v", p)
		}
	})
}
