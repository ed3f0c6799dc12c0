package proxy

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
)

// scutilProxy has the form of the output of scutil --proxy.
const scutilProxy = `<dictionary> {
  ExceptionsList : <array> {
    0 : *.local
    1 : 10.1/16
  }
  ExcludeSimpleHostnames : 1
  HTTPEnable : 0
  HTTPProxy : off.test
  HTTPSEnable : 1
  HTTPSPort : 3128
  HTTPSProxy : company.test
  __SCOPED__ : <dictionary> {
    en1 : <dictionary> {
      HTTPSEnable : 0
    }
  }
}`

func TestRunUsesTheProxyOfTheSystem(t *testing.T) {
	system := func([]byte, ...string) ([]byte, error) { return []byte(scutilProxy), nil }
	const direct = "<nil>"
	for _, tc := range []struct{ variable, scheme, host, want string }{
		{"", "https", "a.test", "http://company.test:3128"},
		{"", "http", "a.test", direct},
		{"", "https", "printer.local", direct},
		{"", "https", "10.1.2.3", direct},
		{"", "https", "wiki:443", direct},
		{"NO_PROXY=a.test", "https", "a.test", direct},
		{"HTTPS_PROXY=http://own.test", "https", "wiki", "http://own.test"},
	} {
		got, err := NewOutbound(environ.Parse([]string{tc.variable}), system).proxyFor(&url.URL{Scheme: tc.scheme, Host: tc.host})
		if fmt.Sprint(got) != tc.want || err != nil {
			t.Errorf("%+v: got %v, %v", tc, got, err)
		}
	}
}

func TestBundlesHaveOnlyTheTrustedRootsOfTheKeychain(t *testing.T) {
	root := func() []byte {
		a, err := newAuthority("company", nil, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return a.pem()
	}
	trusted, untrusted := root(), root()
	system := func(input []byte, command ...string) ([]byte, error) {
		if command[1] == "verify-cert" && !bytes.Equal(input, trusted) {
			return nil, errors.New("exit status 1")
		}
		return slices.Concat(untrusted, trusted), nil
	}
	variables, err := wiring.WriteBundles(t.TempDir(), nil, system, nil)
	for _, name := range []string{"SSL_CERT_FILE", "CODEX_CA_CERTIFICATE"} {
		if text := environ.ReadFile(variables[name]); !bytes.Contains(text, trusted) || bytes.Contains(text, untrusted) {
			t.Errorf("%s has the wrong roots (%v)", name, err)
		}
	}
}
