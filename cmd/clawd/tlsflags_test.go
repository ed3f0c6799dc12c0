package main

import (
	"bytes"
	"crypto/tls"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
)

func TestANodeIsKnownByItsOwnCertificateAtAnyAddress(t *testing.T) {
	dir := t.TempDir()
	issue := []string{"ca", "issue", "--for", "server", "--host", "*.elb.example", "--dir", dir, "--out", dir}
	for _, args := range [][]string{{"ca", "init", "--dir", dir}, append(issue, "own"), append(issue, "other")} {
		var out bytes.Buffer
		if code := run(args, nil, &out, &out); code != 0 {
			t.Fatalf("%v: exit code %d: %s", args, code, &out)
		}
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "own.crt"), filepath.Join(dir, "own.key"))
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	defer server.Close()

	// The certificate does not name 127.0.0.1, so its authority is not sufficient.
	for file, want := range map[string]bool{"own.crt": true, "other.crt": false, "ca.crt": false} {
		client, err := (&tlsFlags{ca: filepath.Join(dir, file)}).client()
		if err != nil {
			t.Fatal(err)
		}
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil)
		if err != nil {
			t.Fatal(err)
		}
		response, err := client.Do(request)
		if err == nil {
			err = response.Body.Close()
		}
		if (err == nil) != want {
			t.Errorf("--ca-file %s: got error %v, want success = %v", file, err, want)
		}
		client.CloseIdleConnections()
	}
}
