package pki

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var now = time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)

func authority(t *testing.T) *Authority {
	t.Helper()
	a, err := NewAuthority("clawd", now, DefaultAuthorityLife)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func (a *Authority) verify(c *x509.Certificate, name string, at time.Time, usage x509.ExtKeyUsage) error {
	pool := x509.NewCertPool()
	pool.AddCert(a.Cert)
	_, err := c.Verify(x509.VerifyOptions{Roots: pool, DNSName: name, CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{usage}})
	return err
}

// What is issued is what the standard library verifies, for its name, its time
// and its purpose alone.
func TestIssuedCertificatesVerify(t *testing.T) {
	a := authority(t)
	const id = "00000000000000ab"
	node, err := a.Issue(Request{Name: "a", Purpose: ForNode, Node: id, Life: DefaultLife}, now)
	if err != nil {
		t.Fatal(err)
	}
	server, err := a.Issue(Request{Name: "web", Purpose: ForServer, Hosts: []string{"clawd.example", "10.0.0.1"}, Life: DefaultLife}, now)
	if err != nil {
		t.Fatal(err)
	}
	client, err := a.Issue(Request{Name: "ops", Purpose: ForClient, Life: DefaultLife}, now)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		why   string
		cert  *x509.Certificate
		name  string
		at    time.Time
		usage x509.ExtKeyUsage
		want  bool
	}{
		{"a node as server", node.Cert, NodeName(id), now, x509.ExtKeyUsageServerAuth, true},
		{"a node as client", node.Cert, NodeName(id), now, x509.ExtKeyUsageClientAuth, true},
		{"another node", node.Cert, NodeName("00000000000000ac"), now, x509.ExtKeyUsageServerAuth, false},
		{"a slow clock", node.Cert, NodeName(id), now.Add(-backdate / 2), x509.ExtKeyUsageServerAuth, true},
		{"expired", node.Cert, NodeName(id), now.Add(DefaultLife + time.Minute), x509.ExtKeyUsageServerAuth, false},
		{"a server", server.Cert, "clawd.example", now, x509.ExtKeyUsageServerAuth, true},
		{"a server by address", server.Cert, "10.0.0.1", now, x509.ExtKeyUsageServerAuth, true},
		{"a server as client", server.Cert, "", now, x509.ExtKeyUsageClientAuth, false},
		{"a client", client.Cert, "", now, x509.ExtKeyUsageClientAuth, true},
		{"a client as server", client.Cert, "", now, x509.ExtKeyUsageServerAuth, false},
	} {
		if err := a.verify(c.cert, c.name, c.at, c.usage); (err == nil) != c.want {
			t.Errorf("%s: %v", c.why, err)
		}
	}
	if err := authority(t).verify(node.Cert, NodeName(id), now, x509.ExtKeyUsageServerAuth); err == nil {
		t.Error("another authority's certificate verifies")
	}
	if got, err := NodeOf(node.Cert); got != id || err != nil {
		t.Errorf("node %q, %v", got, err)
	}
	for _, c := range []*x509.Certificate{server.Cert, client.Cert, a.Cert, {DNSNames: []string{"x.node.clawd"}}, {DNSNames: []string{NodeName(id), NodeName("00000000000000ac")}}} {
		if got, err := NodeOf(c); err == nil {
			t.Errorf("%v is node %q", c.DNSNames, got)
		}
	}
}

func TestARequestThatMakesNoSenseIsRefused(t *testing.T) {
	a := authority(t)
	for want, r := range map[string]Request{
		"valid for":                {Name: "a", Purpose: ForClient},
		"name":                     {Name: "../a", Purpose: ForClient, Life: DefaultLife},
		"node id":                  {Name: "a", Purpose: ForNode, Node: "AB", Life: DefaultLife},
		"purpose":                  {Name: "a", Purpose: "king", Life: DefaultLife},
		"at least one host":        {Name: "a", Purpose: ForServer, Life: DefaultLife},
		"wildcard":                 {Name: "a", Purpose: ForServer, Hosts: []string{"*.example"}, Life: DefaultLife},
		"reserved for nodes":       {Name: "a", Purpose: ForServer, Hosts: []string{"00000000000000ab.NODE.clawd."}, Life: DefaultLife},
		"only server certificates": {Name: "a", Purpose: ForClient, Hosts: []string{"x"}, Life: DefaultLife},
		"only node certificates":   {Name: "a", Purpose: ForClient, Node: "00000000000000ab", Life: DefaultLife},
	} {
		if _, err := a.Issue(r, now); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
	late := a.Cert.NotAfter.Add(-time.Hour)
	p, err := a.Issue(Request{Name: "a", Purpose: ForClient, Life: DefaultLife}, late)
	if err != nil || p.Cert.NotAfter != a.Cert.NotAfter {
		t.Errorf("ends %v, the authority %v, %v", p.Cert.NotAfter, a.Cert.NotAfter, err)
	}
	if _, err := a.Issue(Request{Name: "a", Purpose: ForClient, Life: DefaultLife}, late.Add(2*time.Hour)); err == nil {
		t.Error("an authority that has ended issues")
	}
}

// Keys are readable by their owner alone, and nothing is overwritten.
func TestFiles(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "made", "on", "demand")
	a := authority(t)
	f := AuthorityFiles(dir)
	if err := f.Create(&a.Pair); err != nil {
		t.Fatal(err)
	}
	mode := func(path string) os.FileMode {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return info.Mode().Perm()
	}
	if mode(f.Key) != 0o600 || mode(f.Cert) != 0o644 || mode(dir) != 0o700 {
		t.Errorf("modes %o %o %o", mode(f.Key), mode(f.Cert), mode(dir))
	}
	before, err := os.ReadFile(f.Key)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Create(&authority(t).Pair); err == nil || !strings.Contains(err.Error(), "already") {
		t.Errorf("created twice: %v", err)
	}
	if after, err := os.ReadFile(f.Key); err != nil || !slices.Equal(before, after) {
		t.Error("the key was overwritten")
	}
	back, err := LoadAuthority(dir)
	if err != nil || !back.Cert.Equal(a.Cert) {
		t.Fatalf("%v", err)
	}
	node, err := back.Issue(Request{Name: "a", Purpose: ForNode, Node: NewNodeID(), Life: DefaultLife}, now)
	if err != nil {
		t.Fatal(err)
	}
	if err := a.verify(node.Cert, "", now, x509.ExtKeyUsageClientAuth); err != nil {
		t.Error(err)
	}
	renewed := FilesOf(dir, "a")
	if err := renewed.Create(node); err != nil {
		t.Fatal(err)
	}
	if err := renewed.Replace(node); err != nil {
		t.Fatal(err)
	}
	if mode(renewed.Key) != 0o600 {
		t.Errorf("a replaced key has mode %o", mode(renewed.Key))
	}
	if err := os.Chmod(f.Key, 0o640); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadAuthority(dir); err == nil || !strings.Contains(err.Error(), "chmod") {
		t.Errorf("a key that others read: %v", err)
	}
	if err := os.Chmod(f.Key, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := f.Replace(node); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadAuthority(dir); err == nil {
		t.Error("a node's certificate passes for an authority's")
	}
	if err := os.WriteFile(f.Cert, []byte("nothing"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadAuthority(dir); err == nil {
		t.Error("no certificate at all")
	}
}
