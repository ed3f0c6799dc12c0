package listener

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/internal/net/pki"
	"github.com/openclaw/clawd/internal/net/readloop"
)

// TLSFiles names the PEM files of a listener.
type TLSFiles struct {
	// Cert is the certificate with its chain, Key its private key.
	Cert, Key string
	// ClientCA, when set, makes clients present a certificate of one of its
	// authorities.
	ClientCA string
}

// Used reports whether the listener speaks TLS.
func (f TLSFiles) Used() bool { return f.Cert != "" || f.Key != "" }

// Certificates are those of a listener. They are reloaded when the files change, so that a
// renewed certificate needs no restart.
type Certificates struct {
	Files  TLSFiles
	build  func(TLSFiles) (*tls.Config, error)
	Config atomic.Pointer[tls.Config]

	validities atomic.Pointer[validities]

	mu   sync.Mutex
	seen [3]os.FileInfo
}

// LoadCertificates reads the files and builds a TLS configuration from them, now and after each
// change.
func LoadCertificates(f TLSFiles, build func(TLSFiles) (*tls.Config, error)) (*Certificates, error) {
	c := &Certificates{Files: f, build: build}
	_, err := c.Reload()
	return c, err
}

// Reload reads the files if they have changed. After an error the old ones
// stay in use.
func (c *Certificates) Reload() (changed bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var infos [3]os.FileInfo
	same := c.Config.Load() != nil
	for i, path := range []string{c.Files.Cert, c.Files.Key, c.Files.ClientCA} {
		if path == "" {
			continue
		}
		if infos[i], err = os.Stat(path); err != nil {
			return false, fmt.Errorf("tls: %w", err)
		}
		old := c.seen[i]
		same = same && old != nil && os.SameFile(old, infos[i]) && old.ModTime().Equal(infos[i].ModTime()) && old.Size() == infos[i].Size()
	}
	if same {
		return false, nil
	}
	conf, err := c.build(c.Files)
	if err != nil {
		return false, err
	}
	periods, err := readValidities(conf, c.Files.ClientCA)
	if err != nil {
		return false, fmt.Errorf("tls: %w", err)
	}
	c.validities.Store(periods)
	c.Config.Store(conf)
	c.seen = infos
	return true, nil
}

// PublicConfig is for the public and the admin listener.
func PublicConfig(f TLSFiles) (*tls.Config, error) {
	pair, err := f.Pair()
	if err != nil {
		return nil, err
	}
	conf := &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1"}}
	if f.ClientCA != "" {
		if conf.ClientCAs, err = f.Authorities(); err != nil {
			return nil, err
		}
		conf.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return conf, nil
}

// Pair loads the certificate and its key.
func (f TLSFiles) Pair() (tls.Certificate, error) {
	pair, err := pki.LoadPair(f.Cert, f.Key)
	if err != nil {
		return pair, fmt.Errorf("tls: %w", err)
	}
	return pair, nil
}

// Authorities loads the certificates of ClientCA.
func (f TLSFiles) Authorities() (*x509.CertPool, error) {
	pem, err := pki.ReadPEM(f.ClientCA)
	if err != nil {
		return nil, fmt.Errorf("tls: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("tls: %s has no certificate of an authority", f.ClientCA)
	}
	return pool, nil
}

// Ends returns when the current certificate expires.
func (c *Certificates) Ends() time.Time { return c.Config.Load().Certificates[0].Leaf.NotAfter }

// Wrap makes the connections of l speak TLS.
func (c *Certificates) Wrap(l net.Listener, patience time.Duration) net.Listener {
	return c.WrapAllowing(l, patience, nil)
}

// WrapAllowing is Wrap for a listener that requires client certificates, but answers clients without one with the handler
// anonymous, unless that is nil. For the reader of the listener, their connections are empty.
func (c *Certificates) WrapAllowing(l net.Listener, patience time.Duration, anonymous http.Handler) net.Listener {
	t := &tlsListener{Listener: l, certificates: c, patience: patience, anonymous: anonymous}
	t.conf = &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: t.configFor}
	return t
}

type tlsListener struct {
	net.Listener
	certificates *Certificates
	conf         *tls.Config
	patience     time.Duration // with a handshake
	anonymous    http.Handler
	prefersHTTP1 bool
}

// configFor returns the configuration for one handshake.
func (l *tlsListener) configFor(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	conf := l.certificates.Config.Load()
	if l.anonymous != nil {
		conf = conf.Clone()
		conf.ClientAuth = tls.VerifyClientCertIfGiven
	}
	if l.prefersHTTP1 && !isBrowser(hello) {
		conf = conf.Clone()
		conf.NextProtos = []string{"http/1.1", "h2"}
	}
	return conf, nil
}

// Accept never waits for a handshake: that is up to the connection's reader.
func (l *tlsListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	secure := tls.Server(readloop.Direct(c), l.conf)
	return &TLSConn{Conn: secure, Secure: secure, patience: l.patience, anonymous: l.anonymous}, nil
}

// TLSConn makes the handshake with its first read, within the time a head has. It does not show the state of the TLS
// connection: net/http looks for HTTP/2 only on connections that have none, or are its own.
type TLSConn struct {
	net.Conn
	Secure    *tls.Conn // the same
	patience  time.Duration
	greeted   bool
	anonymous http.Handler // may be nil
}

// CloseWrite ends this side's half, so that the client reads the last answer.
func (c *TLSConn) CloseWrite() error { return c.Secure.CloseWrite() }

// Read reads what the client sent. It is called by one goroutine at a time.
func (c *TLSConn) Read(b []byte) (int, error) {
	if !c.greeted {
		ctx, cancel := context.WithTimeout(context.Background(), c.patience)
		err := c.Secure.HandshakeContext(ctx)
		cancel()
		if err != nil {
			return 0, err
		}
		if c.anonymous != nil && len(c.Secure.ConnectionState().PeerCertificates) == 0 {
			serveAnonymous(c.Conn, c.anonymous)
			return 0, io.EOF
		}
		c.greeted = true
	}
	return c.Conn.Read(b)
}

// Dial connects to the node with the name, wherever that is, and shows this
// node's certificate.
func (c *Certificates) Dial(ctx context.Context, network network.Network, addr, name string) (net.Conn, error) {
	raw, err := network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	conf := c.Config.Load().Clone()
	conf.ServerName = name
	conn := tls.Client(raw, conf)
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("%s is not %s: %w", addr, name, err), raw.Close())
	}
	return conn, nil
}
