package sysnet

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
)

// Roots returns the roots that the user or a company has added to a keychain, as PEM. A keychain
// also has roots that nobody trusts, so the system verifies each one for TLS, without the network.
func (s System) Roots() (roots []byte) {
	if s == nil {
		return nil
	}
	const security = "/usr/bin/security"
	rest, _ := s(nil, security, "find-certificate", "-a", "-p") // After an error, the public roots remain.
	for {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return roots
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil || !bytes.Equal(certificate.RawIssuer, certificate.RawSubject) {
			continue
		}
		root := pem.EncodeToMemory(block)
		if _, err := s(root, security, "verify-cert", "-c", inputFile, "-p", "ssl", "-l", "-L"); err == nil {
			roots = append(roots, root...)
		}
	}
}
