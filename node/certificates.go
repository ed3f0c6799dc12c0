package node

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/listener"
)

// certNotice is how long before its end a certificate is warned of.
const certNotice = 30 * 24 * time.Hour

// validity is the period of one kind of certificate that the node uses.
type validity struct {
	kind    string // the value of the label
	setting string // the setting that names the file
	listener.Validity
}

// validities lists the certificates that are in use.
func (n *Node) validities() (list []validity) {
	add := func(c *listener.Certificates, own, authority validity) {
		if c == nil {
			return
		}
		own.Validity, authority.Validity = c.Validities(n.clock.Date())
		list = append(list, own)
		if c.Files.ClientCA != "" {
			list = append(list, authority)
		}
	}
	add(n.peerCerts, validity{kind: "peer", setting: "peer-cert-file"}, validity{kind: "peer_authority", setting: "peer-ca-file"})
	add(n.certs, validity{kind: "server", setting: "tls-cert-file"}, validity{kind: "client_authority", setting: "tls-client-ca-file"})
	return list
}

// exportCertificates registers the metrics of the certificates, which follow each reload.
func (n *Node) exportCertificates() {
	for i, v := range n.validities() {
		gauge := func(name, help string, value func(validity) float64) {
			o := prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: prometheus.Labels{"certificate": v.kind}}
			n.registry.MustRegister(prometheus.NewGaugeFunc(o, func() float64 { return value(n.validities()[i]) }))
		}
		gauge("clawd_certificate_expiry_timestamp_seconds", "Time at which a certificate expires.",
			func(v validity) float64 { return float64(v.NotAfter.Unix()) })
		gauge("clawd_certificate_lifetime_seconds", "Time from the start of a certificate's validity to its end.",
			func(v validity) float64 { return v.NotAfter.Sub(v.NotBefore).Seconds() })
	}
	n.checkCertificates()
}

// checkCertificates reports certificates that expire soon as a note, and expired ones as a degradation. It returns the note.
func (n *Node) checkCertificates() (note string) {
	var soon, expired []string
	for _, v := range n.validities() {
		name, end := strings.ReplaceAll(v.kind, "_", " "), v.NotAfter.UTC().Format(time.RFC3339)
		switch left := v.NotAfter.Sub(n.clock.Date()); {
		case left < 0:
			expired = append(expired, fmt.Sprintf("the %s certificate expired at %s: renew %s", name, end, v.setting))
		case left < certNotice:
			soon = append(soon, fmt.Sprintf("the %s certificate expires at %s: renew %s", name, end, v.setting))
		}
	}
	n.health.Note(health.ReasonCertificate, strings.Join(soon, "; "))
	n.health.Degrade(health.ReasonCertificate, strings.Join(expired, "; "))
	return cmp.Or(strings.Join(expired, "; "), strings.Join(soon, "; "))
}

// encrypt loads the certificate of the public and the admin listener, and makes them speak TLS. If clients need a certificate,
// callers without one still reach the probes: a kubelet, a load balancer and the watchdog cannot present one.
func (n *Node) encrypt(s *sockets, o api.Options) (err error) {
	if n.certs, err = listener.LoadCertificates(n.options.TLS, listener.PublicConfig); err != nil {
		return err
	}
	var anonymous http.Handler
	if n.options.TLS.ClientCA != "" {
		o.Metrics = nil
		probes, err := api.NewOperations(o)
		if err != nil {
			return err
		}
		anonymous = onlyProbes(probes)
	}
	for _, l := range []*net.Listener{&s.http, &s.admin} {
		if *l != nil {
			*l = n.certs.WrapAllowing(*l, n.options.Patience.Header, anonymous)
		}
	}
	return nil
}

// onlyProbes answers the probes with their status code alone, because their bodies describe the cluster.
func onlyProbes(probes http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/livez", "/readyz", "/healthz":
			probes.ServeHTTP(statusOnly{w}, r)
		default:
			api.Refuse(w, fmt.Errorf("%w: this node requires a client certificate of its authority", api.ErrForbidden))
		}
	})
}

// statusOnly discards the body of a response and the header fields that describe it.
type statusOnly struct{ http.ResponseWriter }

func (statusOnly) Header() http.Header         { return http.Header{} }
func (statusOnly) Write(b []byte) (int, error) { return len(b), nil }
