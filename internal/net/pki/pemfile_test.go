package pki

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/test/variant"
)

// However a certificate and its key were saved, they are the same pair.
func TestPEMFilesInEveryForm(t *testing.T) {
	dir := t.TempDir()
	clean := someFiles(t, dir)
	cert, key := readText(t, clean.Cert), readText(t, clean.Key)
	rapid.Check(t, func(t *rapid.T) {
		saved := Files{filepath.Join(dir, "saved.crt"), filepath.Join(dir, "saved.key")}
		for path, text := range map[string]string{saved.Cert: cert, saved.Key: key} {
			switch rapid.SampledFrom([]string{"as it is", "indented", "one line", "quoted"}).Draw(t, "layout") {
			case "indented":
				text = "  " + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n  ")
			case "one line":
				text = `"` + strings.ReplaceAll(text, "\n", `\n`) + `"`
			case "quoted":
				text = "'" + text + "'"
			}
			if err := os.WriteFile(path, variant.File(t, text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := LoadPair(saved.Cert, saved.Key); err != nil {
			t.Fatal(err)
		}
	})
}

func someFiles(t *testing.T, dir string) Files {
	t.Helper()
	f := AuthorityFiles(dir)
	if err := f.Create(&authority(t).Pair); err != nil {
		t.Fatal(err)
	}
	return f
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The wrong file is recognised by its size or its form, before it is parsed.
func TestWrongPEMFiles(t *testing.T) {
	dir := t.TempDir()
	huge, der := filepath.Join(dir, "huge"), filepath.Join(dir, "der")
	if err := os.WriteFile(der, []byte("\x30\x82\x01\x0a\x02\x82"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(huge, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(huge, 8<<30); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{huge: "larger than", der: "is not a PEM file: convert it"} {
		for name, read := range map[string]func() error{
			"PEM":  func() error { _, err := ReadPEM(path); return err },
			"cert": func() error { _, err := ReadCert(path); return err },
			"key":  func() error { _, err := readKey(path); return err },
			"pair": func() error { _, err := LoadPair(path, path); return err },
		} {
			if err := read(); err == nil || !strings.HasPrefix(err.Error(), path) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", name, err, want)
			}
		}
	}
}
