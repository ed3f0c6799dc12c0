package proxy

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
)

func TestAuthorityVouchesOnlyForProviders(t *testing.T) {
	for models, valid := range map[string]map[string]bool{
		"":                      {"api.openai.com": true, "acme.openai.azure.com": true, "github.com": false, "openai.org": false, "10.1.2.3": false},
		"gpu=https://10.1.2.3/": {"10.1.2.3": true, "10.1.2.4": false},
	} {
		w, err := wiring.New(nil, nil, strings.Fields(models), true)
		if err != nil {
			t.Fatal(err)
		}
		a, err := newAuthority("session", w.Sites, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(a.pem())
		for host, want := range valid {
			issued, err := a.issue(host)
			if err != nil {
				t.Fatal(err)
			}
			leaf, err := x509.ParseCertificate(issued.Certificate[0])
			if err != nil {
				t.Fatal(err)
			}
			if _, err := leaf.Verify(x509.VerifyOptions{DNSName: host, Roots: roots}); (err == nil) != want {
				t.Errorf("%s: %v, want validity %v", host, err, want)
			}
		}
	}
}

// FuzzDotenv checks that no .env file keeps a run from starting.
func FuzzDotenv(f *testing.F) {
	for _, url := range []string{"https://gw.test/v1", "https://${HOST}/v1", "https://[fd00::1]:8443", "https://a..b", "https://-_.x.", "https://bücher.test"} {
		f.Add("OPENAI_BASE_URL=" + url)
	}
	f.Fuzz(func(t *testing.T, text string) {
		w, err := wiring.New(environ.Variables{}, []environ.Variables{environ.ParseDotenv(text, nil)}, nil, true)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := newAuthority("session", w.Sites, time.Now()); err != nil {
			t.Errorf("%s: %v", strings.TrimSpace(text), err)
		}
	})
}
