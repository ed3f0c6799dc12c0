package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/internal/format/textfile"
)

// envKeyFile names the default of --api-key-file.
const envKeyFile = "OPENCLAW_API_KEY_FILE"

func (c *cli) registerKeyFile(f *pflag.FlagSet) {
	f.StringVar(&c.keyFile, "api-key-file", "", "file whose first key is used instead of OPENCLAW_API_KEY ("+envKeyFile+")")
}

// key returns the API key of a command: that of --api-key-file, of OPENCLAW_API_KEY, or of the file in OPENCLAW_API_KEY_FILE.
// The file has the format of --admin-key-file.
func (c *cli) key() (string, error) {
	path := c.keyFile
	if path == "" {
		if path = textfile.Getenv(envKeyFile); path == "" || apiKey() != "" {
			return cmp.Or(apiKey(), c.memberKey), nil
		}
	}
	content, err := textfile.ReadValue(path)
	if err != nil {
		return "", fmt.Errorf("API key file: %w", err)
	}
	for line := range strings.Lines(content) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "ock_") && inHeader(line) {
			return line, nil
		}
	}
	return "", fmt.Errorf("API key file %s has no key: a command needs the key itself, not its hash", path)
}
