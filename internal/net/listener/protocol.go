package listener

import (
	"crypto/tls"
	"net"
	"slices"
)

// PreferHTTP1 makes a listener with TLS choose HTTP/1.1 for programs that also offer HTTP/2, because only HTTP/1.1 has a fast path.
// Browsers still get HTTP/2: they open six connections of HTTP/1.1 at most, and each tab of the console needs one or two for its
// streams. Call PreferHTTP1 before the first Accept. It leaves a listener without TLS unchanged.
func PreferHTTP1(l net.Listener) {
	if t, ok := l.(*tlsListener); ok {
		t.prefersHTTP1 = true
	}
}

// encryptedClientHello is the TLS extension that Firefox and Chrome send to every server.
const encryptedClientHello = 0xfe0d

// isBrowser guesses from a handshake whether the client is a browser. Either protocol serves all requests, so a wrong guess changes
// no response.
func isBrowser(hello *tls.ClientHelloInfo) bool {
	return slices.ContainsFunc(hello.CipherSuites, isGrease) || slices.Contains(hello.Extensions, encryptedClientHello)
}

// isGrease reports whether a value is one of those without a meaning that Chrome and Safari send (RFC 8701).
func isGrease(value uint16) bool { return value&0x0f0f == 0x0a0a && value>>8 == value&0xff }
