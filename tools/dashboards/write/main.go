// Command write puts the dashboards, and the copies that the Helm chart needs of
// them and of the rules, where they are committed. Run it at the root of the
// repository: `make generate`.
package main

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/openclaw/clawd/tools/dashboards"
)

func main() {
	if err := run("."); err != nil {
		fmt.Fprintln(os.Stderr, "dashboards:", err)
		os.Exit(1)
	}
}

func run(root string) error {
	files, err := dashboards.Files(root)
	if err != nil {
		return err
	}
	for name, content := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, content, 0o644); err != nil {
			return err
		}
	}
	fmt.Printf("%d files written\n", len(files))
	return nil
}
