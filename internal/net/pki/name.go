package pki

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// nodeDomain is the suffix of node names.
const nodeDomain = ".node.clawd"

// NodeName returns the DNS name in the certificate of the node with the ID (16 hex digits).
func NodeName(id string) string { return id + nodeDomain }

// ErrNotANode reports a certificate that does not name exactly one node.
var ErrNotANode = errors.New("is not the certificate of a node")

// NodeOf returns the ID of the node to which a certificate was issued.
func NodeOf(c *x509.Certificate) (id string, err error) {
	for _, name := range c.DNSNames {
		found, ok := strings.CutSuffix(name, nodeDomain)
		if !ok {
			continue
		}
		if id != "" || !validID(found) {
			return "", ErrNotANode
		}
		id = found
	}
	if id == "" {
		return "", ErrNotANode
	}
	return id, nil
}

// edgeName is the DNS name in the certificate of edge nodes, which have no identity.
const edgeName = "edge.clawd"

// IsEdge reports whether a certificate was issued to edge nodes.
func IsEdge(c *x509.Certificate) bool { return slices.Contains(c.DNSNames, edgeName) }

// validID reports whether text has the form of a node ID.
func validID(text string) bool {
	b, err := hex.DecodeString(text)
	return err == nil && len(b) == 8 && text == strings.ToLower(text) && binary.BigEndian.Uint64(b) != 0
}

// NewNodeID returns a random node ID.
func NewNodeID() string {
	var b [8]byte
	for binary.BigEndian.Uint64(b[:]) == 0 {
		_, _ = rand.Read(b[:]) // never fails
	}
	return hex.EncodeToString(b[:])
}

func checkHost(host string) error {
	domain, wildcard := strings.CutPrefix(host, "*.")
	switch {
	case host == "" || len(host) > 253 || strings.ContainsAny(domain, " *\x00/:@") || (wildcard && !strings.Contains(domain, ".")):
		return fmt.Errorf("host %q: want an IP address, a DNS name, or a wildcard such as *.example.com", host)
	case strings.EqualFold(strings.TrimSuffix(host, "."), edgeName):
		return fmt.Errorf("host %q is reserved for edge nodes", host)
	case strings.HasSuffix(strings.ToLower(strings.TrimSuffix(host, ".")), nodeDomain):
		return fmt.Errorf("host %q: names that end in %s are reserved for nodes", host, nodeDomain)
	}
	return nil
}
