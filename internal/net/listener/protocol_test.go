package listener

import (
	"crypto/tls"
	"testing"
)

func TestOnlyProgramsGetHTTP1First(t *testing.T) {
	var certificates Certificates
	certificates.Config.Store(&tls.Config{NextProtos: []string{"h2", "http/1.1"}})
	plain, preferring := certificates.Wrap(nil, 0), certificates.Wrap(nil, 0)
	PreferHTTP1(preferring)
	for client, c := range map[string]struct {
		hello tls.ClientHelloInfo
		want  string
	}{
		"Go":      {tls.ClientHelloInfo{CipherSuites: []uint16{0xc02b, 0xc00a, 0x1301}, Extensions: []uint16{0, 16, 43}}, "http/1.1"},
		"Safari":  {tls.ClientHelloInfo{CipherSuites: []uint16{0x3a3a, 0x1301}}, "h2"},
		"Firefox": {tls.ClientHelloInfo{CipherSuites: []uint16{0x1301}, Extensions: []uint16{0, 16, 65037}}, "h2"},
	} {
		if conf, _ := preferring.(*tlsListener).configFor(&c.hello); conf.NextProtos[0] != c.want || len(conf.NextProtos) != 2 {
			t.Errorf("%s is offered %v, want %s first", client, conf.NextProtos, c.want)
		}
		if conf, _ := plain.(*tlsListener).configFor(&c.hello); conf.NextProtos[0] != "h2" {
			t.Errorf("another listener offers %s %v", client, conf.NextProtos)
		}
	}
}
