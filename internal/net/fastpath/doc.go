// Package fastpath serves the most frequent calls of an HTTP/1.1 server on the raw connection, and passes every other request
// to the net/http server behind it.
//
// It accepts a strict subset of HTTP/1.1: one well-formed request with a short head and a short body of stated length, for a
// call that its [Handler] answers. It does not judge anything else (another call, chunked bodies, Expect, Upgrade, a malformed
// line, a head or body that is too long, a response that needs the general path): it lends the connection to net/http, together
// with the bytes already read. So a request gets the same response on either path, and the difficult parts of HTTP are
// implemented once.
//
// The connection returns after that request, if the http.Server calls [ConnState]. It stays with net/http if the end of the
// request is not obvious, as with HTTP/1.0, HTTP/2 and chunked bodies.
//
// A [Server] owns the connections that it has not lent, and waits for them when it is stopped.
package fastpath
