package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/textfile"
)

// keyVariables can supply the API key, and the first that is set wins. OPENCLAW_API_KEY comes first,
// so that a script that sets it keeps its key in any shell. The key is not a flag, because the list
// of processes shows flags.
var keyVariables = []string{"OPENCLAW_API_KEY", client.APIKeyVariable, envKeyFile}

// envKeyFile names the default of --api-key-file.
const envKeyFile = client.APIKeyVariable + "_FILE"

func (c *cli) registerKeyFile(f *pflag.FlagSet) {
	f.StringVar(&c.keyFile, "api-key-file", "", "file whose first key is used instead of "+client.APIKeyVariable+" ("+envKeyFile+")")
}

// keyVariable returns the variable that supplies the API key, or else the one that the user should set.
func keyVariable() string {
	at := slices.IndexFunc(keyVariables, func(name string) bool { return textfile.Getenv(name) != "" })
	if at < 0 {
		return client.APIKeyVariable
	}
	return keyVariables[at]
}

// apiKey returns the API key that the environment contains, unless it is in a file.
func apiKey() string {
	if name := keyVariable(); !strings.HasSuffix(name, "_FILE") {
		return textfile.Getenv(name)
	}
	return ""
}

// key returns the API key of a command: that of --api-key-file, of a variable, or of a member's loaded file.
// A key file has the format of --admin-key-file.
func (c *cli) key() (string, error) {
	path := c.keyFile
	if path == "" {
		// A command that ignored the variable would run with the rights of another key, or of none.
		if former := textfile.Getenv("OPENCLAW_API_KEY_FILE"); former != "" && former != textfile.Getenv(envKeyFile) {
			return "", errors.New("OPENCLAW_API_KEY_FILE is not read: put the path into " + envKeyFile + ", and unset OPENCLAW_API_KEY_FILE")
		}
		switch value := textfile.Getenv(keyVariable()); {
		case value == "":
			return c.memberKey, nil
		case value == apiKey():
			return value, nil
		default:
			path = value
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

// noteIgnoredKey says so if OPENCLAW_API_KEY hides the key that the user has set. Otherwise, the
// user would try a new key with the rights of the old one.
func (c *cli) noteIgnoredKey() {
	winner := keyVariable()
	if c.keyFile != "" || !strings.HasPrefix(winner, "OPENCLAW_") {
		return
	}
	for _, name := range []string{client.APIKeyVariable, envKeyFile} {
		if value := textfile.Getenv(name); value != "" && value != textfile.Getenv(winner) {
			fmt.Fprintf(c.stderr, "note: %s is ignored, because %s is set, too: unset that variable\n", name, winner)
			return
		}
	}
}
