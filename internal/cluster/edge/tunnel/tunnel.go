// Package tunnel connects an edge node to the peer listener of a full node.
//
// The edge node upgrades an HTTP request, and the connection then belongs to another HTTP server of the full node. It carries the API
// keys of clients, so it is encrypted also in a cluster that only has a peer secret: both ends derive one key pair from that secret, and
// accept no other in a handshake of TLS 1.3.
//
// All methods are safe for concurrent use.
package tunnel

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"sync"
	"time"
)

// Path is the path of the request that opens a tunnel.
const Path = "/v1/edge"

const (
	protocol  = "clawd-edge/1"
	fieldTo   = "X-Clawd-To"   // the node that is called
	fieldEdge = "X-Clawd-Edge" // in every response of a node that supports edge nodes: whether it requires the secret

	withSecret, withoutSecret = "secret", "none"

	// timeout bounds the opening of a tunnel.
	timeout = 3 * time.Second
)

var errOtherSecret = errors.New("it has another peer secret than this node, or only one of them has any: set the same --peer-secret-file")

// secure returns the TLS configuration of both ends.
func secure(secret []byte) (*tls.Config, error) {
	seed, err := hkdf.Key(sha256.New, secret, nil, protocol, ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	key := ed25519.NewKeyFromSeed(seed)
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}},
		MinVersion:   tls.VersionTLS13, ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true,
		InsecureSkipVerify: true, //nolint:gosec // there is no authority: VerifyConnection compares the key
		VerifyConnection: func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) == 0 || !key.Public().(ed25519.PublicKey).Equal(s.PeerCertificates[0].PublicKey) {
				return errOtherSecret
			}
			return nil
		},
	}, nil
}

// conn hides that a connection speaks TLS, so that net/http accepts HTTP/2 without negotiating it.
type conn struct{ net.Conn }

// Open makes a tunnel of a connection to the peer listener of a node, or closes it. secret is empty if the connection is authenticated
// already, or the cluster has no authentication.
func Open(ctx context.Context, c net.Conn, addr, node string, secret []byte) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	unhook := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	opened, err := open(ctx, c, addr, node, secret)
	if !unhook() {
		err = errors.Join(err, ctx.Err())
	}
	if err != nil {
		_ = c.Close() // nothing was sent that could be lost
		return nil, err
	}
	return conn{opened}, nil
}

func open(ctx context.Context, c net.Conn, addr, node string, secret []byte) (net.Conn, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+Path, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {protocol}, fieldTo: {node}}
	if err := req.Write(c); err != nil {
		return nil, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(io.LimitReader(c, 8<<10)), req) // the server sends nothing more until it is asked
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	switch mode := resp.Header.Get(fieldEdge); {
	case resp.StatusCode != http.StatusSwitchingProtocols:
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 300))
		return nil, fmt.Errorf("it answered %d %q", resp.StatusCode, bytes.TrimSpace(text))
	case (mode == withSecret) != (len(secret) > 0):
		return nil, errOtherSecret
	case len(secret) == 0:
		return c, nil
	}
	conf, err := secure(secret)
	if err != nil {
		return nil, err
	}
	client := tls.Client(c, conf)
	return client, client.HandshakeContext(ctx)
}

// Listener is a net.Listener for the tunnels that its handler opens.
type Listener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// NewListener returns a listener without tunnels.
func NewListener() *Listener {
	return &Listener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Handler opens tunnels to the node with an ID for the requests that guard passes on. secret is as in Open.
func (l *Listener) Handler(node string, secret []byte, guard func(http.Handler) http.Handler) http.Handler {
	mode, conf := withoutSecret, sync.OnceValues(func() (*tls.Config, error) { return secure(secret) })
	if len(secret) > 0 {
		mode = withSecret
	}
	accept := guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != protocol || r.Header.Get(fieldTo) != node {
			http.Error(w, "the request is for another node or protocol", http.StatusMisdirectedRequest)
			return
		}
		c, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			http.Error(w, "a tunnel needs HTTP/1.1", http.StatusBadRequest)
			return
		}
		if err := l.upgrade(r.Context(), c, mode, conf); err != nil {
			_ = c.Close() // the edge node reports the cause
		}
	}))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(fieldEdge, mode)
		accept.ServeHTTP(w, r)
	})
}

func (l *Listener) upgrade(ctx context.Context, c net.Conn, mode string, secure func() (*tls.Config, error)) error {
	if err := c.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	const head = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: " + protocol + "\r\n" + fieldEdge + ": "
	if _, err := io.WriteString(c, head+mode+"\r\n\r\n"); err != nil {
		return err
	}
	if mode == withSecret {
		conf, err := secure()
		if err != nil {
			return err
		}
		server := tls.Server(c, conf)
		if err := server.HandshakeContext(ctx); err != nil {
			return err
		}
		c = server
	}
	if err := c.SetDeadline(time.Time{}); err != nil {
		return err
	}
	select {
	case l.conns <- conn{c}:
		return nil
	case <-l.closed:
		return net.ErrClosed
	case <-time.After(timeout): // the node has not started to serve
		return context.DeadlineExceeded
	}
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (*Listener) Addr() net.Addr { return &net.UnixAddr{Net: "tunnel", Name: Path} }
