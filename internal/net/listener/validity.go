package listener

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"time"

	"github.com/openclaw/clawd/internal/net/pki"
)

// Validity is the period in which a certificate is valid.
type Validity struct{ NotBefore, NotAfter time.Time }

// validities are those of the certificates in the files of a listener.
type validities struct{ chain, authorities []Validity }

// readValidities skips what it cannot parse, as the TLS configuration does.
func readValidities(conf *tls.Config, authorityFile string) (*validities, error) {
	v := new(validities)
	for _, der := range conf.Certificates[0].Certificate {
		v.chain = appendValidity(v.chain, der)
	}
	if authorityFile == "" {
		return v, nil
	}
	text, err := pki.ReadPEM(authorityFile)
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		v.authorities = appendValidity(v.authorities, block.Bytes)
	}
	return v, err
}

func appendValidity(list []Validity, der []byte) []Validity {
	if cert, err := x509.ParseCertificate(der); err == nil {
		return append(list, Validity{cert.NotBefore, cert.NotAfter})
	}
	return list
}

// Validities returns the period of the certificate in the listener's chain that expires first, and that of the authority
// that expires next. An expired authority counts only if all have expired, because bundles often keep old ones.
func (c *Certificates) Validities(now time.Time) (own, authority Validity) {
	v := c.validities.Load()
	for i, x := range v.chain {
		if i == 0 || x.NotAfter.Before(own.NotAfter) {
			own = x
		}
	}
	for _, x := range v.authorities {
		later := x.NotAfter.After(authority.NotAfter)
		if later && authority.NotAfter.Before(now) || !later && !x.NotAfter.Before(now) {
			authority = x
		}
	}
	return own, authority
}
