package credentials

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/net/listener"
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
func (f *Files) validities() (list []validity) {
	add := func(c *listener.Certificates, own, authority validity) {
		if c == nil {
			return
		}
		own.Validity, authority.Validity = c.Validities(f.Date())
		list = append(list, own)
		if c.Files.ClientCA != "" {
			list = append(list, authority)
		}
	}
	add(f.Peer, validity{kind: "peer", setting: "peer-cert-file"}, validity{kind: "peer_authority", setting: "peer-ca-file"})
	add(f.Public, validity{kind: "server", setting: "tls-cert-file"}, validity{kind: "client_authority", setting: "tls-client-ca-file"})
	return list
}

// Export registers the metrics of the certificates, which follow each reload.
func (f *Files) Export(registry prometheus.Registerer) {
	for i, v := range f.validities() {
		gauge := func(name, help string, value func(validity) float64) {
			o := prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: prometheus.Labels{"certificate": v.kind}}
			registry.MustRegister(prometheus.NewGaugeFunc(o, func() float64 { return value(f.validities()[i]) }))
		}
		gauge("clawd_certificate_expiry_timestamp_seconds", "Time at which a certificate expires.",
			func(v validity) float64 { return float64(v.NotAfter.Unix()) })
		gauge("clawd_certificate_lifetime_seconds", "Time from the start of a certificate's validity to its end.",
			func(v validity) float64 { return v.NotAfter.Sub(v.NotBefore).Seconds() })
	}
	f.CheckExpiry()
}

// CheckExpiry reports certificates that expire soon as a note, and expired ones as a degradation. It returns the note.
func (f *Files) CheckExpiry() (note string) {
	var soon, expired []string
	for _, v := range f.validities() {
		name, end := strings.ReplaceAll(v.kind, "_", " "), v.NotAfter.UTC().Format(time.RFC3339)
		switch left := v.NotAfter.Sub(f.Date()); {
		case left < 0:
			expired = append(expired, fmt.Sprintf("the %s certificate expired at %s: renew %s", name, end, v.setting))
		case left < certNotice:
			soon = append(soon, fmt.Sprintf("the %s certificate expires at %s: renew %s", name, end, v.setting))
		}
	}
	f.Health.Note(health.ReasonCertificate, strings.Join(soon, "; "))
	f.Health.Degrade(health.ReasonCertificate, strings.Join(expired, "; "))
	return cmp.Or(strings.Join(expired, "; "), strings.Join(soon, "; "))
}
