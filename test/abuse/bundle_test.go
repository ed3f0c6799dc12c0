//go:build system

package abuse

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/openclaw/clawd/test/cluster"
)

// foreignBundle collects a debug bundle with the attacker's key. No other tool reveals more about a node.
func foreignBundle(s *stage, _ time.Duration) (outcome string, err error) {
	bin, err := cluster.Binary()
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp("", "clawd-bundle")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	path := filepath.Join(dir, "bundle.tar.gz")
	c := exec.Command(bin, "debug", "bundle", path, "--addr", "http://"+s.http)
	c.Dir = dir // there is no configuration and no log
	c.Env = []string{"PATH=" + os.Getenv("PATH"), "OPENCLAW_API_KEY=" + s.enemy}
	if out, err := c.CombinedOutput(); err != nil {
		return "", fmt.Errorf("clawd debug bundle: %w: %s", err, out)
	}
	files, err := unpacked(path)
	if err != nil {
		return "", err
	}
	for name, text := range files {
		for what, secret := range map[string]string{"the other tenant": "neighbour", "the key of the caller": s.enemy[len(s.enemy)-43:]} {
			if strings.Contains(text, secret) {
				return "", fmt.Errorf("%s contains %s", name, what)
			}
		}
	}
	return fmt.Sprintf("%d files, none with another tenant's data or a key", len(files)), nil
}

func unpacked(path string) (map[string]string, error) {
	packed, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	z, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for in := tar.NewReader(z); ; {
		head, err := in.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(io.LimitReader(in, 64<<20))
		if err != nil {
			return nil, err
		}
		files[head.Name] = string(text)
	}
}
