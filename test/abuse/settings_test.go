//go:build system

package abuse

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	yaml "go.yaml.in/yaml/v3"
)

var rendered = flag.String("rendered", "", "directory with configurations (*.clawd.yaml) that the Helm chart was rendered to, to test as well")

// settings are the lines of a clawd.yaml.
type settings map[string]any

var repository = filepath.Join("..", "..")

// deployments returns the settings that the repository deploys, by name. They are
// read from the files that users get, so that a changed default is tested.
func deployments(t *testing.T) map[string]settings {
	t.Helper()
	installed, cluster := packageSettings(t)
	all := map[string]settings{"package as installed": installed, "package as a cluster": cluster, "Terraform module": terraformSettings(t)}
	if *rendered == "" {
		return all
	}
	charts, err := filepath.Glob(filepath.Join(*rendered, "*.clawd.yaml"))
	if err != nil || len(charts) == 0 {
		t.Fatalf("%s has no *.clawd.yaml: %v", *rendered, err)
	}
	for _, path := range charts {
		s := parseSettings(t, read(t, path))
		if s["insecure"] == true {
			continue // by request, it serves everybody: the network policy is its only protection
		}
		all["chart "+strings.TrimSuffix(filepath.Base(path), ".clawd.yaml")] = s
	}
	return all
}

var suggestion = regexp.MustCompile(`(?m)^# ([a-z_]+: .*)$`)

// packageSettings returns the settings of the package, and the same with its
// suggestions for a cluster, which are comments.
func packageSettings(t *testing.T) (installed, cluster settings) {
	t.Helper()
	text := read(t, filepath.Join(repository, "deploy", "package", "clawd.yaml"))
	installed, cluster = parseSettings(t, text), parseSettings(t, text)
	for _, line := range suggestion.FindAllStringSubmatch(text, -1) {
		var s settings
		if yaml.Unmarshal([]byte(line[1]), &s) != nil {
			continue // a sentence about a setting
		}
		for name, value := range s {
			cluster[name] = value
		}
	}
	return installed, cluster
}

var (
	terraformDefaults = regexp.MustCompile(`(?s)defaults = merge\(\{\n(.*?)\n  \}, `)
	terraformFiles    = regexp.MustCompile(`(?s)files_of_settings = \{\n(.*?)\n  \}`)
	terraformLine     = regexp.MustCompile(`(?m)^    ([a-z_]+) += (.+)$`)
)

// terraformSettings returns the defaults of the module for a cluster whose nodes
// share a peer secret, behind a balancer with TLS.
func terraformSettings(t *testing.T) settings {
	t.Helper()
	text := read(t, filepath.Join(repository, "terraform", "modules", "user-data", "main.tf"))
	lines := func(block *regexp.Regexp) [][]string {
		found := block.FindStringSubmatch(text)
		if found == nil {
			t.Fatalf("main.tf has no %s", block)
		}
		return terraformLine.FindAllStringSubmatch(found[1], -1)
	}
	s := settings{}
	for _, line := range lines(terraformDefaults) {
		switch name, value := line[1], line[2]; {
		case name == "join" || name == "data_dir":
			s[name] = "" // replaced on loopback
		case name == "cluster" && value == "var.name":
			s[name] = "prod"
		case name == "insecure" && value == "var.insecure":
			s[name] = false
		case name == "tls" && strings.HasSuffix(value, `? null : "off"`):
			s[name] = "off"
		case strings.HasPrefix(value, `"`) && !strings.Contains(value, "${"):
			s[name] = strings.Trim(value, `"`)
		default:
			t.Fatalf("main.tf sets %s to %s: add to terraformSettings what that is", name, value)
		}
	}
	for _, line := range lines(terraformFiles) {
		switch strings.Trim(line[2], `"`) {
		case "gossip.key", "admin.key", "peer.secret":
			s[line[1]] = line[2]
		}
	}
	return s
}

func parseSettings(t *testing.T, text string) settings {
	t.Helper()
	var s settings
	if err := yaml.Unmarshal([]byte(text), &s); err != nil {
		t.Fatal(err)
	}
	return s
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// flags returns the settings as flags of `clawd serve`, without those that a test
// on loopback replaces: addresses, directories, and files with secrets.
func (s settings) flags(t *testing.T, files map[string]string) (flags []string) {
	t.Helper()
	for name, value := range s {
		switch name {
		case "data_dir", "http_addr", "peer_addr", "gossip_addr", "join":
			continue
		}
		if strings.HasSuffix(name, "_file") {
			if value = files[name]; value == "" {
				t.Fatalf("no file for the setting %s", name)
			}
		}
		flags = append(flags, fmt.Sprintf("--%s=%v", strings.ReplaceAll(name, "_", "-"), value))
	}
	return flags
}

// has reports whether a setting is given.
func (s settings) has(name string) bool { return s[name] != nil }
