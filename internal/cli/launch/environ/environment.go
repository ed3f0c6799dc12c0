package environ

import (
	"cmp"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
)

// Variables has variables by name. An empty variable counts as unset.
type Variables map[string]string

// Parse reads entries in the form of os.Environ.
func Parse(entries []string) Variables {
	env := make(Variables, len(entries))
	for _, entry := range entries {
		name, value, found := strings.Cut(entry, "=")
		if runtime.GOOS == "windows" { // Names are equal in all cases there.
			name = strings.ToUpper(name)
		}
		if found && name != "" {
			env[name] = value
		}
	}
	return env
}

// Entries returns the variables in the form of os.Environ, sorted by name.
func (e Variables) Entries() []string {
	entries := make([]string, 0, len(e))
	for _, name := range slices.Sorted(maps.Keys(e)) {
		entries = append(entries, name+"="+e[name])
	}
	return entries
}

// First returns the first of the names whose variable is set, or "".
func (e Variables) First(names []string) string {
	if at := slices.IndexFunc(names, func(name string) bool { return e[name] != "" }); at >= 0 {
		return names[at]
	}
	return ""
}

// EitherCase returns a variable for proxies, which clients read in small or in capital letters.
func (e Variables) EitherCase(name string) string {
	return cmp.Or(e[strings.ToLower(name)], e[name])
}

// SetBothCases also sets the name in lower case, which some programs prefer.
func (e Variables) SetBothCases(name, value string) {
	e[name] = value
	e[strings.ToLower(name)] = value
}

// Prepend puts directories first in a variable such as PATH. It adds no empty entry, which would mean the working directory.
func (e Variables) Prepend(name, dirs string) {
	if e[name] != "" {
		dirs += string(os.PathListSeparator)
	}
	e[name] = dirs + e[name]
}

// VariablesOf returns the variables in a block of settings.
func VariablesOf(block Tree) Variables {
	env := Variables{}
	for name, value := range block {
		if text, ok := value.(string); ok {
			env[name] = text
		}
	}
	return env
}
