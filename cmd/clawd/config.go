package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/internal/format/document"
	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/internal/format/textfile"
)

const envPrefix = "CLAWD_"

// otherEnv are variables with the prefix that are not settings of serve: other commands and
// --config use them.
var otherEnv = []string{
	"addr", "api_key", "api_key_file", "config", "ca_file", "client_cert_file", "client_key_file", "position_file",
	"run_session", "run_key", "run_url", "run_ca_file",
}

// kubernetesEnv matches the variables that the kubelet sets in every pod for a service whose
// name begins with clawd, as NAME=value in lower case. They are ignored, whereas
// CLAWD_PORT=8080 is an error.
var kubernetesEnv = regexp.MustCompile(`^([a-z0-9_]+_)?(service_(host|port)(_[a-z0-9_]+)?=|` +
	`port_[0-9]+_(tcp|udp|sctp)(_[a-z]+)?=|port=(tcp|udp|sctp)://)`)

// source is the origin of a setting's value.
type source string

// config contains the settings and the source of each.
type config struct {
	settings settings
	flags    *pflag.FlagSet
	sources  map[string]source // by flag name
	unread   bool              // there is a configuration file, and it cannot be read
}

// setting is a value from one source.
type setting struct {
	key    string
	value  document.Value
	file   *document.File // nil = not from a file
	source source
}

// errorf returns an error that names the source and, in a file, the line.
func (s *setting) errorf(format string, args ...any) error {
	if s.file != nil {
		return s.file.Errorf(&s.value, s.key, format, args...)
	}
	return fmt.Errorf("%s %s", s.source, fmt.Sprintf(format, args...))
}

// load merges the sources: flags override the environment, which overrides the file. It reports
// all unknown keys and invalid values, each with its source. The flags must be parsed first.
func (c *config) load() error {
	c.sources = map[string]source{}
	merged, err := c.readFile()
	c.unread = err != nil
	errs := []error{err}
	// A source replaces whole settings, because a policy merged from two sources would be wrong.
	maps.Copy(merged, readEnv())
	c.flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed && c.isSetting(f.Name) { // set and parsed on the command line
			delete(merged, configKey(f.Name))
			c.sources[f.Name] = source("--" + f.Name)
		}
	})
	// In the order of the file, because maps have none.
	for _, s := range slices.SortedFunc(maps.Values(merged), func(a, b setting) int {
		return cmp.Or(strings.Compare(string(a.source), string(b.source)), cmp.Compare(a.value.Line, b.value.Line), strings.Compare(a.key, b.key))
	}) {
		if err := c.apply(&s); err != nil {
			errs = append(errs, err)
			continue
		}
		c.sources[flagName(s.key)] = s.source
	}
	return errors.Join(append(errs, c.applyGateway())...)
}

// maxConfigFile limits the size of a configuration file.
const maxConfigFile = 1 << 20

// readFile reads --config, if it is set.
func (c *config) readFile() (map[string]setting, error) {
	found := map[string]setting{}
	path := c.settings.configFile
	if path == "" {
		return found, nil
	}
	content, err := textfile.Read(path, maxConfigFile)
	if err != nil {
		return found, fmt.Errorf("config file: %w", err)
	}
	f, err := document.Parse(path, content)
	isMap := err == nil && !slices.ContainsFunc(f.Documents, func(v document.Value) bool {
		return v.Kind == document.Scalar || v.Kind == document.List
	})
	switch {
	case !isMap && strings.Contains("\n"+string(content), "\nCLAWD_"):
		return found, fmt.Errorf("%s has environment variables, want YAML: export them, or write data_dir: value instead of CLAWD_DATA_DIR=value",
			path)
	case !isMap && tomlLine.Match(content):
		return found, fmt.Errorf("%s is in TOML, want YAML: write name: value instead of name = value", path)
	case err != nil:
		return found, err
	case !isMap:
		return found, f.Errorf(&f.Documents[0], "", "want settings such as name: value")
	case len(f.Documents) > 1:
		return found, f.Errorf(&f.Documents[1], "", "begins a second document; a configuration has one")
	}
	for i := range f.Documents {
		for key, value := range f.Documents[i].Members {
			found[key] = setting{key, *value, f, source(path)}
		}
	}
	return found, nil
}

// tomlLine matches a section or an assignment of TOML.
var tomlLine = regexp.MustCompile(`(?m)^\s*(\[[\w.\-]+\]|[\w.\-]+\s*=\s*\S.*)$`)

// readEnv reads the CLAWD_… variables and ignores empty ones.
func readEnv() map[string]setting {
	found := map[string]setting{}
	for _, pair := range os.Environ() {
		name, value, _ := strings.Cut(pair, "=")
		key, ours := strings.CutPrefix(name, envPrefix)
		key = strings.ToLower(key)
		if !ours || value == "" || slices.Contains(otherEnv, key) || kubernetesEnv.MatchString(key+"="+value) {
			continue
		}
		found[key] = setting{key, document.Value{Kind: document.Scalar, Text: textfile.Unquoted(value)}, nil, source(name)}
	}
	return found
}

// notSettings are flags of serve that only the command line can set.
var notSettings = []string{"config", "help", "output"}

func (c *config) isSetting(flag string) bool {
	return c.flags.Lookup(flag) != nil && !slices.Contains(notSettings, flag)
}

// apply sets the flag of a key, which is the flag's name with '_' instead of '-', and thereby
// parses the value.
func (c *config) apply(s *setting) error {
	name := flagName(s.key)
	if !c.isSetting(name) || s.key != configKey(name) {
		return s.errorf("is not a known setting%s", c.suggest(s.key))
	}
	f := c.flags.Lookup(name)
	if s.value.Kind == document.Null {
		return s.errorf("has no value; leave it out for the default")
	}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		texts, err := stringList(s)
		if err != nil {
			return err
		}
		return list.Replace(texts)
	}
	if policy, ok := f.Value.(*policyValue); ok && s.value.Kind == document.Map {
		return policy.read(s)
	}
	if s.value.Kind != document.Scalar {
		return s.errorf("must be a single value")
	}
	if err := f.Value.Set(s.value.Text); err != nil {
		return s.errorf("is %q: %v", s.value.Text, err)
	}
	return nil
}

// stringList converts a list; a string is split at commas, because environment variables have
// no lists.
func stringList(s *setting) (list []string, err error) {
	switch s.value.Kind {
	case document.Scalar:
		for _, part := range strings.Split(s.value.Text, ",") {
			if part = strings.TrimSpace(part); part != "" {
				list = append(list, part)
			}
		}
	case document.List:
		for _, item := range s.value.Items {
			if _, err := literal.Number(item.Text); item.Kind != document.Scalar || err == nil && !item.Quoted {
				return nil, s.errorf("must be a list of texts; write numbers in quotes")
			}
			list = append(list, item.Text)
		}
	default:
		return nil, s.errorf("must be a list")
	}
	return list, nil
}

func flagName(key string) string   { return strings.ReplaceAll(key, "_", "-") }
func configKey(flag string) string { return strings.ReplaceAll(flag, "-", "_") }

// suggest returns the key that was probably meant.
func (c *config) suggest(key string) string {
	return document.Suggest(key, func(yield func(string) bool) {
		c.visitSettings(func(f *pflag.Flag) { yield(configKey(f.Name)) })
	})
}
