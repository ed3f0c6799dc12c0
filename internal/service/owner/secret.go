package owner

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/access"
)

// secretFile is the name of the file with the owner secret.
const secretFile = "owner.secret"

// stateDir is where programs of this user keep state (XDG Base Directory
// Specification); "" if the user has no such place.
func stateDir() string {
	if dir := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "clawd")
	}
	home, err := os.UserHomeDir()
	if err != nil || !filepath.IsAbs(home) || filepath.Dir(home) == home {
		return "" // containers often have / as the home directory
	}
	if info, err := os.Stat(home); err != nil || !info.IsDir() {
		return "" // and system users one that does not exist
	}
	return filepath.Join(home, ".local", "state", "clawd")
}

// Secrets returns the owner secrets that this user can read: the user's own
// and those of the data directories.
func Secrets(dataDirs ...string) []access.OwnerSecret {
	var found []access.OwnerSecret
	for _, dir := range append([]string{stateDir()}, dataDirs...) {
		if dir == "" {
			continue
		}
		if s, err := readSecret(filepath.Join(dir, secretFile)); err == nil && !slices.Contains(found, s) {
			found = append(found, s)
		}
	}
	return found
}

var errExposed = errors.New("other users can read or replace it")

// readSecret reads a secret that belongs to this user alone; root may read
// that of anybody.
func readSecret(path string) (s access.OwnerSecret, err error) {
	f, err := os.Open(path)
	if err != nil {
		return s, err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return s, err
	}
	if !info.Mode().IsRegular() || openToOthers(info) || os.Geteuid() != 0 && !ownedByUs(info) {
		return s, fmt.Errorf("%s: %w", path, errExposed)
	}
	text := make([]byte, 64)
	n, err := f.Read(text)
	if err != nil {
		return s, fmt.Errorf("%s: %w", path, err)
	}
	if s, err = access.ParseOwnerSecret(strings.TrimSpace(string(text[:n]))); err != nil {
		return s, fmt.Errorf("%s: %w", path, err)
	}
	return s, nil
}

// shareSecret returns the secret in the directory, and creates both if they
// do not exist. Of several nodes that start at once, all get the same secret.
func shareSecret(dir string) (s access.OwnerSecret, err error) {
	if !isOurs(dir) {
		return s, fmt.Errorf("%q is not a directory of this user", dir)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return s, err
	}
	path := filepath.Join(dir, secretFile)
	for range 3 {
		if s, err = readSecret(path); err == nil {
			return s, nil
		}
		if !errors.Is(err, fs.ErrNotExist) {
			if err := os.Remove(path); err != nil { // damaged, or no longer a secret
				return s, err
			}
		}
		if err := writeSecret(path, newSecret(), os.Link); err != nil && !errors.Is(err, fs.ErrExist) {
			return s, err
		}
	}
	return s, err
}

// isOurs reports whether a directory, or its nearest existing parent, belongs to this user: with
// sudo, the home directory can be that of another user.
func isOurs(dir string) bool {
	for filepath.IsAbs(dir) {
		if info, err := os.Stat(dir); err == nil {
			return ownedByUs(info)
		}
		dir = filepath.Dir(dir)
	}
	return false
}

func newSecret() access.OwnerSecret {
	var b [32]byte
	_, _ = rand.Read(b[:]) // never fails
	return access.NewOwnerSecret(b)
}

// writeSecret writes a secret to a temporary file first, so that no process reads a part of it.
// place moves the file to its path: os.Link fails if one exists, os.Rename replaces it.
func writeSecret(path string, s access.OwnerSecret, place func(from, to string) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), secretFile+".*") // with mode 0600
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(f.Name()) }()
	_, err = f.WriteString(s.Reveal() + "\n")
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return place(f.Name(), path)
}

// LoadSecret finds or creates the secret in a state directory, "" for that of this user, and copies it to the data directory.
func LoadSecret(state, dataDir string, log *slog.Logger) (access.OwnerSecret, error) {
	secret, err := shareSecret(cmp.Or(state, stateDir()))
	if err != nil {
		log.Debug("the data directory holds the owner secret: this user has no state directory", "error", err)
		return shareSecret(dataDir)
	}
	path := filepath.Join(dataDir, secretFile)
	if kept, err := readSecret(path); err == nil && kept == secret {
		return secret, nil
	}
	return secret, writeSecret(path, secret, os.Rename)
}
