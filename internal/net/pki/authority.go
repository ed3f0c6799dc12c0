package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net"
	"time"
)

// Lifetimes of certificates. One year for nodes permits manual renewal.
const (
	DefaultAuthorityLife = 10 * 365 * 24 * time.Hour
	DefaultLife          = 365 * 24 * time.Hour
	minLife              = time.Minute
	maxLife              = 50 * 365 * 24 * time.Hour
)

// backdate is the tolerated clock skew between the issuing machine and the nodes.
const backdate = time.Hour

// Pair is a certificate with its private key.
type Pair struct {
	Cert *x509.Certificate
	Key  crypto.Signer
}

// Authority signs the certificates of one cluster.
type Authority struct{ Pair }

// NewAuthority creates a self-signed authority.
func NewAuthority(cluster string, now time.Time, life time.Duration) (*Authority, error) {
	if err := checkLife(life); err != nil {
		return nil, err
	}
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	template, err := newTemplate(pkix.Name{CommonName: "clawd authority", Organization: []string{cluster}}, now, life)
	if err != nil {
		return nil, err
	}
	template.IsCA = true
	template.BasicConstraintsValid = true
	template.MaxPathLenZero = true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	cert, err := sign(template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	return &Authority{Pair{cert, key}}, nil
}

// Purpose is the use that a certificate permits.
type Purpose string

// The purposes.
const (
	ForNode   Purpose = "node"   // calls between nodes, both ways
	ForEdge   Purpose = "edge"   // calls of edge nodes to full nodes, which open no other route
	ForServer Purpose = "server" // the public listener
	ForClient Purpose = "client" // callers of the public listener
)

// Request describes a certificate to issue.
type Request struct {
	Name    string // of the node, the server or the client; informational
	Purpose Purpose
	Node    string   // ID, for ForNode
	Hosts   []string // DNS names and IP addresses, for ForServer
	Life    time.Duration
}

// Issue signs a certificate for a new key. It expires with the authority's certificate at the latest.
func (a *Authority) Issue(r Request, now time.Time) (*Pair, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	if now.After(a.Cert.NotAfter) {
		return nil, fmt.Errorf("the certificate of the authority expired on %s: create a new authority with 'clawd ca init'",
			a.Cert.NotAfter.UTC().Format(time.DateOnly))
	}
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	subject := pkix.Name{CommonName: r.Name, Organization: a.Cert.Subject.Organization, OrganizationalUnit: []string{string(r.Purpose)}}
	template, err := newTemplate(subject, now, r.Life)
	if err != nil {
		return nil, err
	}
	if template.NotAfter.After(a.Cert.NotAfter) {
		template.NotAfter = a.Cert.NotAfter
	}
	template.KeyUsage = x509.KeyUsageDigitalSignature
	switch r.Purpose {
	case ForNode:
		template.DNSNames = []string{NodeName(r.Node)}
		template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}
	case ForEdge:
		template.DNSNames = []string{edgeName}
		template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	case ForServer:
		template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
		for _, host := range r.Hosts {
			if ip := net.ParseIP(host); ip != nil {
				template.IPAddresses = append(template.IPAddresses, ip)
			} else {
				template.DNSNames = append(template.DNSNames, host)
			}
		}
	case ForClient:
		template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	}
	cert, err := sign(template, a.Cert, key.Public(), a.Key)
	if err != nil {
		return nil, err
	}
	return &Pair{cert, key}, nil
}

func (r *Request) check() error {
	if err := checkLife(r.Life); err != nil {
		return err
	}
	if !plainName(r.Name) {
		return fmt.Errorf("name %q: want 1 to 64 letters, digits, '-', '_' or '.', beginning with a letter or a digit", r.Name)
	}
	switch r.Purpose {
	case ForNode:
		if !validID(r.Node) {
			return fmt.Errorf("node id %q: want 16 hex digits", r.Node)
		}
	case ForServer:
		if len(r.Hosts) == 0 {
			return errors.New("a server certificate needs at least one host name or IP address")
		}
	case ForEdge, ForClient:
	default:
		return fmt.Errorf("purpose %q: want %s, %s, %s or %s", r.Purpose, ForNode, ForEdge, ForServer, ForClient)
	}
	if r.Purpose != ForServer && len(r.Hosts) > 0 || r.Purpose != ForNode && r.Node != "" {
		return errors.New("only server certificates have hosts, and only node certificates have a node ID")
	}
	for _, host := range r.Hosts {
		if err := checkHost(host); net.ParseIP(host) == nil && err != nil {
			return err
		}
	}
	return nil
}

// plainName reports whether a name is safe in a file name.
func plainName(name string) bool {
	for i, c := range []byte(name) {
		letter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		if !letter && (i == 0 || c != '-' && c != '_' && c != '.') {
			return false
		}
	}
	return name != "" && len(name) <= 64
}

func checkLife(life time.Duration) error {
	if life < minLife || life > maxLife {
		return fmt.Errorf("a certificate cannot be valid for %v: want %v to %v", life, minLife, maxLife)
	}
	return nil
}

func newKey() (*ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("create a key: %w", err)
	}
	return key, nil
}

func newTemplate(subject pkix.Name, now time.Time, life time.Duration) (*x509.Certificate, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, fmt.Errorf("create a serial number: %w", err)
	}
	return &x509.Certificate{
		SerialNumber: serial.Add(serial, big.NewInt(1)), Subject: subject,
		NotBefore: now.Add(-backdate), NotAfter: now.Add(life),
	}, nil
}

func sign(template, parent *x509.Certificate, public crypto.PublicKey, signer crypto.Signer) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, signer)
	if err != nil {
		return nil, fmt.Errorf("sign a certificate: %w", err)
	}
	return x509.ParseCertificate(der)
}

// Describe returns the request for which a certificate was issued, without its lifetime. The purpose of an authority is
// "authority".
func Describe(c *x509.Certificate) Request {
	r := Request{Name: c.Subject.CommonName, Purpose: ForClient}
	if c.IsCA {
		r.Purpose = "authority"
		return r
	}
	if id, err := NodeOf(c); err == nil {
		r.Purpose, r.Node = ForNode, id
		return r
	}
	if IsEdge(c) {
		r.Purpose = ForEdge
		return r
	}
	for _, ip := range c.IPAddresses {
		r.Hosts = append(r.Hosts, ip.String())
	}
	if r.Hosts = append(r.Hosts, c.DNSNames...); len(r.Hosts) > 0 {
		r.Purpose = ForServer
	}
	return r
}
