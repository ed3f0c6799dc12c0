package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/internal/format/textfile"
	"github.com/openclaw/clawd/internal/net/pki"
)

// tlsFlags are the files by which a command verifies a node and identifies itself.
type tlsFlags struct {
	ca, cert, key string
	// callsOwnNode states that the address is the listen address of the node on this machine. The
	// node's certificate is for other clients, and need not contain that address.
	callsOwnNode bool
}

// Environment variables with the defaults of tlsFlags.
const (
	envCA   = "CLAWD_CA_FILE"
	envCert = "CLAWD_CLIENT_CERT_FILE"
	envKey  = "CLAWD_CLIENT_KEY_FILE"
)

func (t *tlsFlags) register(f *pflag.FlagSet) {
	f.StringVar(&t.ca, "ca-file", textfile.Getenv(envCA),
		"PEM certificate authorities of the node, instead of the system's, or its own certificate, for any address ("+envCA+")")
	f.StringVar(&t.cert, "client-cert-file", textfile.Getenv(envCert), "PEM client certificate ("+envCert+")")
	f.StringVar(&t.key, "client-key-file", textfile.Getenv(envKey), "PEM private key of the client certificate ("+envKey+")")
}

// client returns an HTTP client that uses these files.
func (t *tlsFlags) client() (*http.Client, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConnsPerHost = transport.MaxIdleConns                 // a command calls few nodes; verify calls them concurrently
	transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: 15 * time.Second} // a shared connection may die silently
	if *t == (tlsFlags{}) {
		return &http.Client{Transport: transport, CheckRedirect: noRedirect}, nil
	}
	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	if t.callsOwnNode {
		conf.InsecureSkipVerify = true
		transport.Proxy = nil
	}
	if t.ca != "" {
		trusted, err := pki.ReadPEM(t.ca)
		if err != nil {
			return nil, err
		}
		conf.RootCAs = x509.NewCertPool()
		if !conf.RootCAs.AppendCertsFromPEM(trusted) {
			return nil, fmt.Errorf("%s contains no CA certificate", t.ca)
		}
		conf.ServerName = nameOfServer(trusted)
	}
	if (t.cert == "") != (t.key == "") {
		return nil, errors.New("--client-cert-file and --client-key-file must be used together")
	}
	if t.cert != "" {
		pair, err := pki.LoadPair(t.cert, t.key)
		if err != nil {
			return nil, err
		}
		conf.Certificates = []tls.Certificate{pair}
	}
	transport.TLSClientConfig = conf
	return &http.Client{Transport: transport, CheckRedirect: noRedirect}, nil
}

// nameOfServer returns a name in the only server certificate among trusted, or "" if there is none
// or more than one. A caller that has the certificate itself knows which server it wants, so it can
// call an address that the certificate does not name, such as 127.0.0.1 on the node's machine.
func nameOfServer(trusted []byte) string {
	var names []string
	for block, rest := pem.Decode(trusted); block != nil; block, rest = pem.Decode(rest) {
		c, err := x509.ParseCertificate(block.Bytes)
		switch {
		case err != nil || (c.IsCA && c.KeyUsage&x509.KeyUsageCertSign != 0 && len(c.ExtKeyUsage) == 0):
			// An authority can have names, too, but they are not those of the node.
		case len(c.DNSNames) > 0:
			names = append(names, strings.Replace(c.DNSNames[0], "*", "clawd", 1))
		case len(c.IPAddresses) > 0:
			names = append(names, c.IPAddresses[0].String())
		}
	}
	if len(names) != 1 {
		return ""
	}
	return names[0]
}

// noRedirect returns redirects as responses: credentials go only to the address that the user
// entered.
func noRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
