package membership

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/memberlist"
)

// KeyringFile is the file of the rotated gossip keys in a data directory.
//
// After a rotation, the gossip keys are in the data directory in the format of Serf, the
// primary key first. Another file has the fingerprint of the configured key. The rotated
// keys are used as long as the configured key does not change; a new configured key replaces
// them.
func KeyringFile(dataDir string) string   { return filepath.Join(dataDir, "gossip.keyring") }
func keyringOrigin(dataDir string) string { return filepath.Join(dataDir, "gossip.keyring.of") }

// OpenKeyring returns the keys to start with, or nil if gossip is not encrypted.
func OpenKeyring(dataDir string, key []byte, log *slog.Logger) (*memberlist.Keyring, error) {
	if len(key) == 0 {
		return nil, nil
	}
	keys, err := rotatedKeys(dataDir, key, log)
	if err != nil {
		return nil, err
	}
	if len(keys) > 0 {
		return memberlist.NewKeyring(keys, keys[0])
	}
	if err := os.Remove(KeyringFile(dataDir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("gossip keys: %w", err)
	}
	if err := os.WriteFile(keyringOrigin(dataDir), []byte(fingerprintOf(key)), 0o600); err != nil {
		return nil, fmt.Errorf("gossip keys: %w", err)
	}
	return memberlist.NewKeyring([][]byte{key}, key)
}

// PrimaryKey returns the key with which a node on a data directory would encrypt gossip, or nil.
// It changes no file.
func PrimaryKey(dataDir string, key []byte) []byte {
	if len(key) == 0 {
		return nil
	}
	// OpenKeyring reports the errors of these files.
	if keys, _ := rotatedKeys(dataDir, key, slog.New(slog.DiscardHandler)); len(keys) > 0 {
		return keys[0]
	}
	return key
}

func fingerprintOf(key []byte) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:])
}

// rotatedKeys returns the keys that have replaced the configured key, if there are any.
func rotatedKeys(dataDir string, key []byte, log *slog.Logger) ([][]byte, error) {
	was, err := os.ReadFile(keyringOrigin(dataDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("gossip keys: %w", err)
	}
	if string(was) != fingerprintOf(key) {
		return nil, nil
	}
	keys, err := readKeyring(KeyringFile(dataDir))
	if err != nil {
		log.Error("the rotated gossip keys cannot be read: beginning with the one of the gossip key file", "error", err)
	}
	return keys, nil
}

// readKeyring reads the file that Serf writes at a rotation. Without the file, there are no
// keys.
func readKeyring(path string) (keys [][]byte, err error) {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var texts []string
	if err := json.Unmarshal(content, &texts); err != nil {
		return nil, fmt.Errorf("%s: invalid gossip keyring", path)
	}
	for _, text := range texts {
		key, err := base64.StdEncoding.DecodeString(text)
		if err != nil || memberlist.ValidateKey(key) != nil {
			return nil, fmt.Errorf("%s: invalid gossip keyring", path)
		}
		keys = append(keys, key)
	}
	return keys, nil
}
