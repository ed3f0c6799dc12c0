package credentials

import (
	"fmt"
	"strings"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/textfile"
)

// maxFileKeys allows for a few keys while one replaces another.
const maxFileKeys = 16

// loadAdminKeys makes the keys of the file valid, and those that are no longer in it invalid. Instead of a key, a line
// can have its fingerprint. After an error the ones read before stay. An error names the number of the line, never its
// content.
func (f *Files) loadAdminKeys() error {
	if f.AdminKeyFile == "" {
		return nil
	}
	keys, err := ReadAdminKeys(f.AdminKeyFile)
	if err == nil {
		f.Guard.StaticFingerprints(keys)
	}
	return err
}

// ReadAdminKeys returns the fingerprints of the keys in a file.
func ReadAdminKeys(path string) (keys []access.Fingerprint, err error) {
	content, err := textfile.ReadValue(path)
	if err != nil {
		return nil, fmt.Errorf("admin key file: %w", err)
	}
	for i, line := range strings.Split(content, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		key, err := access.ParseFingerprint(line)
		if err != nil {
			return nil, fmt.Errorf("admin key file %s: line %d %w", path, i+1, err)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 || len(keys) > maxFileKeys {
		return nil, fmt.Errorf("admin key file %s has %d keys, want 1 to %d: clawd key new makes one", path, len(keys), maxFileKeys)
	}
	return keys, nil
}
