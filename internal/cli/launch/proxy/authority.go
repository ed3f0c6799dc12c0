package proxy

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/cli/launch/wiring"
)

// Certificates are valid from clockTolerance before the run until longestRun after its start.
const clockTolerance, longestRun = 24 * time.Hour, 365 * 24 * time.Hour

// authority is the certificate authority of one run. Its key exists only in memory. It is safe for concurrent use.
type authority struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// newAuthority returns an authority whose name constraints permit only the domains and the addresses of the sites.
func newAuthority(session string, permitted wiring.Sites, now time.Time) (*authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "clawd run " + session},
		NotBefore: now.Add(-clockTolerance), NotAfter: now.Add(longestRun),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
		PermittedDNSDomainsCritical: true,
	}
	for _, s := range permitted {
		if ip := net.ParseIP(s.Host); ip != nil {
			template.PermittedIPRanges = append(template.PermittedIPRanges, networkOf(ip))
		} else if !slices.Contains(template.PermittedDNSDomains, s.Domain()) {
			template.PermittedDNSDomains = append(template.PermittedDNSDomains, s.Domain())
		}
	}
	if template.PermittedIPRanges == nil { // Without a range, the constraints would permit all addresses.
		template.PermittedIPRanges = []*net.IPNet{networkOf(net.IPv4zero)}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	certificate, err := x509.ParseCertificate(der)
	return &authority{certificate: certificate, key: key}, err
}

// networkOf returns the network that contains only one address.
func networkOf(ip net.IP) *net.IPNet {
	if short := ip.To4(); short != nil {
		ip = short
	}
	return &net.IPNet{IP: ip, Mask: net.CIDRMask(8*len(ip), 8*len(ip))}
}

func (a *authority) pem() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.certificate.Raw})
}

// issue returns a new certificate for a host. That takes less time than a handshake, so the authority keeps none.
func (a *authority) issue(host string) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{Organization: []string{"clawd run"}},
		NotBefore: a.certificate.NotBefore, NotAfter: a.certificate.NotAfter,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	if ip := net.ParseIP(host); ip != nil {
		template.IPAddresses = []net.IP{ip}
	} else {
		template.DNSNames = []string{host}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, key.Public(), a.key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}
