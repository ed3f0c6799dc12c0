//go:build unix

package wiring

// rootFiles are where Debian, Red Hat, SUSE, the BSDs and macOS keep their roots.
var rootFiles = []string{
	"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem", "/usr/local/etc/ssl/cert.pem",
	"/etc/ssl/cert.pem",
}

// systemRoots returns the roots that the programs of this system trust.
func systemRoots() []byte {
	for _, path := range rootFiles {
		if roots := readRoots(path); roots != nil {
			return roots
		}
	}
	return nil
}
