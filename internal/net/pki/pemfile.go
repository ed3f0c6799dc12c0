package pki

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/openclaw/clawd/internal/format/textfile"
)

// MaxPEMFile is the maximum size of a PEM file. The system's list of authorities has 0.3 MB.
const MaxPEMFile = 4 << 20

// ReadPEM reads a file of certificates or keys. Besides clean files, it accepts UTF-16, indented lines,
// and the single line with \n that a PEM file becomes in an environment variable.
func ReadPEM(path string) ([]byte, error) {
	content, err := textfile.Read(path, MaxPEMFile)
	if err != nil {
		return nil, err
	}
	text, err := textfile.Decode(content)
	if err != nil {
		if !bytes.Contains(content, []byte("-----BEGIN")) {
			return nil, fmt.Errorf("%s is not a PEM file: convert it with openssl, as in 'openssl x509 -inform der -in FILE'", path)
		}
		text = content // a comment in another encoding
	}
	clean := strings.ReplaceAll(textfile.Unquoted(string(text)), `\n`, "\n")
	lines := strings.Split(clean, "\n")
	for i, line := range lines {
		lines[i] = strings.TrimSpace(line)
	}
	return []byte(strings.Join(lines, "\n") + "\n"), nil
}
