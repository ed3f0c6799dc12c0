package wiring

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/sysnet"
)

var (
	// bundleVariables name a file that replaces the roots of a client: of OpenSSL, Go, Rust and httpx; of requests; of curl; of the
	// SDKs of AWS.
	bundleVariables = []string{"SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "AWS_CA_BUNDLE"}
	// extraVariables name a file that adds to the roots of a client: of Node.js and Bun; of Deno; of Codex.
	extraVariables = []string{"NODE_EXTRA_CA_CERTS", "DENO_CERT", "CODEX_CA_CERTIFICATE"}
)

// WriteBundles writes files into dir that have the roots which each client would have trusted anyway, and the authority of the run.
// It returns the variables that name these files.
func WriteBundles(dir string, own environ.Variables, system sysnet.System, authority []byte) (environ.Variables, error) {
	// Each of the variables turns the keychain off in some clients, so each file has its roots.
	authority = append(system.Roots(), authority...)
	variables := environ.Variables{}
	write := func(roots []byte, names ...string) error {
		path := filepath.Join(dir, strings.ToLower(names[0])+".pem")
		for _, name := range names {
			variables[name] = path
		}
		return os.WriteFile(path, slices.Concat(roots, authority), 0o600)
	}
	// A client whose own variable is unset uses the roots of the system, or one of the other variables.
	usual := slices.Concat(systemRoots(), readRoots(own["SSL_CERT_FILE"]), readRoots(own["CURL_CA_BUNDLE"]))
	for _, path := range filepath.SplitList(own["SSL_CERT_DIR"]) {
		usual = append(usual, readRoots(path)...)
	}
	if err := write(usual, append([]string{BundleVariable}, bundleVariables...)...); err != nil {
		return nil, err
	}
	if err := write(readRoots(own["SSL_CERT_FILE"]), extraVariables...); err != nil {
		return nil, err
	}
	for _, name := range slices.Concat(bundleVariables, extraVariables) {
		if own[name] == "" {
			continue
		}
		path := filepath.Join(dir, "own-"+strings.ToLower(name)+".pem")
		variables[name] = path
		roots := readRoots(own[name])
		if system != nil && name == "SSL_CERT_FILE" { // Earlier releases needed the root of a company there.
			roots = usual
		}
		if err := os.WriteFile(path, slices.Concat(roots, authority), 0o600); err != nil {
			return nil, err
		}
	}
	return variables, nil
}

// readRoots returns the certificates of a file, or of the files in a directory. Like a client, it leaves out what it cannot read.
func readRoots(path string) []byte {
	paths := []string{path}
	if entries, err := os.ReadDir(path); err == nil {
		paths = nil
		for _, entry := range entries {
			paths = append(paths, filepath.Join(path, entry.Name()))
		}
	}
	var roots []byte
	for _, path := range paths {
		if text, err := os.ReadFile(path); err == nil {
			roots = append(append(roots, text...), '\n')
		}
	}
	return roots
}

// UpstreamRoots returns the roots with which the run verifies providers: those of the system, and those that the user has given to
// any client, as a company does for its firewall. It returns nil if the roots of the system are all.
func UpstreamRoots(own environ.Variables) *x509.CertPool {
	var added []byte
	for _, name := range slices.Concat(bundleVariables, extraVariables) {
		added = append(added, readRoots(own[name])...)
	}
	if added == nil {
		return nil
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	pool.AppendCertsFromPEM(added)
	return pool
}
