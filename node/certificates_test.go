package node

import (
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/net/pki"
	"github.com/openclaw/clawd/test/virtual"
)

// gaugesOf returns the values of a gauge by the value of its first label.
func gaugesOf(t *testing.T, n *Node, name string) map[string]float64 {
	t.Helper()
	families, err := n.options.Registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	values := make(map[string]float64)
	for _, f := range families {
		for _, m := range f.Metric {
			if f.GetName() == name && len(m.Label) > 0 {
				values[m.Label[0].GetValue()] = m.GetGauge().GetValue()
			} else if f.GetName() == name {
				values[""] = m.GetGauge().GetValue()
			}
		}
	}
	return values
}

func TestTheExpiryOfEveryCertificateIsReported(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ca, id := newAuthority(t), pki.NewNodeID()
		var ahead atomic.Int64
		o := peered(t, "a")
		o.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		o.PeerTLS = ca.issue(pki.Request{Name: "a", Purpose: pki.ForNode, Node: id, Life: 20 * time.Minute})
		o.TLS = ca.issue(pki.Request{Name: "a", Purpose: pki.ForServer, Hosts: []string{"127.0.0.1"}, Life: 50 * time.Minute})
		n := open(t, o)
		expect := func(kind string, files TLSFiles) {
			t.Helper()
			want := ca.Cert.NotAfter
			if pair, err := files.Pair(); err == nil {
				want = pair.Leaf.NotAfter
			}
			if got := gaugesOf(t, n, "clawd_certificate_expiry_timestamp_seconds")[kind]; got != float64(want.Unix()) {
				t.Errorf("%s expires at %.0f, want %d", kind, got, want.Unix())
			}
		}
		expect("peer", o.PeerTLS)
		expect("server", o.TLS)
		expect("peer_authority", TLSFiles{})
		expect("client_authority", TLSFiles{})
		if c := healthOf(n, health.ReasonCertificate); c.Status != wire.HealthOK || strings.Count(c.Detail, "certificate expires at") != 4 {
			t.Errorf("before the expiry: %+v", c)
		}

		ahead.Store(int64(30 * time.Minute))
		n.credentials.CheckExpiry()
		c := healthOf(n, health.ReasonCertificate)
		if c.Status != wire.HealthDegraded || !strings.HasPrefix(c.Detail, "the peer certificate expired") {
			t.Errorf("after the expiry: %+v", c)
		}

		renewed := ca.node("a", id)
		for from, to := range map[string]string{renewed.Key: o.PeerTLS.Key, renewed.Cert: o.PeerTLS.Cert} {
			if err := os.Rename(from, to); err != nil {
				t.Fatal(err)
			}
		}
		if err := n.Reload(); err != nil || n.health.IsDegraded(health.ReasonCertificate) {
			t.Errorf("after the renewal: %v, %+v", err, healthOf(n, health.ReasonCertificate))
		}
		expect("peer", o.PeerTLS)
	})
}

func TestOnlyProbesNeedNoClientCertificate(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ca := newAuthority(t)
		o := peered(t, "a")
		o.TLS, o.AdminAddr = ca.issue(pki.Request{Name: "a", Purpose: pki.ForServer, Hosts: []string{"127.0.0.1"}}), "127.0.0.1:0"
		n := open(t, o)
		waitReady(t, n)
		roots, err := o.TLS.Authorities()
		if err != nil {
			t.Fatal(err)
		}
		ask := func(issuer *authority, http2 bool, method, target string) (int, string) {
			conf := &tls.Config{RootCAs: roots}
			if issuer != nil {
				pair, err := issuer.issue(pki.Request{Name: "c", Purpose: pki.ForClient}).Pair()
				conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, err }
			}
			transport := &http.Transport{DialContext: dialContext, TLSClientConfig: conf, ForceAttemptHTTP2: http2}
			defer transport.CloseIdleConnections()
			req, err := http.NewRequestWithContext(t.Context(), method, "https://"+target, nil)
			if err != nil {
				t.Fatal(err)
			}
			resp, err := transport.RoundTrip(req)
			if err != nil {
				return 0, err.Error()
			}
			defer resp.Body.Close()
			body, _ := io.ReadAll(resp.Body)
			return resp.StatusCode, string(body)
		}
		consume := n.HTTPAddr() + "/v1/agents/x/consume"
		for _, http2 := range []bool{false, true} {
			for _, c := range []struct {
				issuer         *authority
				method, target string
				want           int
			}{
				{nil, "GET", n.HTTPAddr() + "/readyz?verbose", 200},
				{nil, "GET", n.AdminAddr() + "/livez", 200},
				{nil, "POST", consume, 403},
				{nil, "GET", n.AdminAddr() + "/metrics", 403},
				{newAuthority(t), "POST", consume, 0},
				{ca, "POST", consume, 200},
			} {
				status, body := ask(c.issuer, http2, c.method, c.target)
				if status != c.want || c.issuer == nil && status == 200 && body != "" {
					t.Errorf("HTTP/2 %v: %s: got %d %q, want %d", http2, c.target, status, body, c.want)
				}
			}
		}
		if _, body := ask(ca, false, "GET", n.HTTPAddr()+"/v1/agents/x"); !strings.Contains(body, `"consumed":2,`) {
			t.Errorf("want only the two calls with a certificate admitted: %s", body)
		}
		n.health.Advance(health.Draining)
		if status, _ := ask(nil, false, "GET", n.HTTPAddr()+"/readyz"); status != http.StatusServiceUnavailable {
			t.Errorf("a draining node answers %d", status)
		}
	})
}

func TestANodeWithACertificateRestartsInAClusterWithoutData(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ca := newAuthority(t)
		first := peered(t, "a")
		first.PeerTLS = ca.node("a", pki.NewNodeID())
		a := open(t, first)
		o := peered(t, "b", a)
		o.PeerTLS = ca.node("b", pki.NewNodeID())
		for range 3 {
			b := open(t, o)
			eventually(t, "a stores the run of b, or b ends", func() bool {
				_, stored, err := a.store.Run(b.id.run)
				return stored || err != nil || b.group.Err() != nil
			})
			closeNode(t, b)
		}
	})
}
