package environ

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
)

var scriptName = regexp.MustCompile(`^(GNUm|M|m)akefile$|^[Jj]ustfile$|\.(mk|sh)$`)

// FileWithDefault returns a file of the project that sets a variable only if it is unset, or "".
// It reads the .env files, makefiles and shell scripts in the working directory, at the top of the
// repository, and in the directory scripts there.
func FileWithDefault(dir, variable string) string {
	// ${NAME:-} only protects an unset variable from set -u.
	inScript := regexp.MustCompile(variable + `\s*\?=|\$\{` + variable + `:?[-=][^}]`)
	top, _ := FindRepository(dir)
	top = cmp.Or(top, dir)
	for _, parent := range slices.Compact([]string{dir, top, filepath.Join(top, "scripts")}) {
		for _, entry := range firstEntries(parent) {
			path := filepath.Join(parent, entry.Name())
			if slices.Contains(dotenvNames, entry.Name()) && ParseDotenv(string(ReadFile(path)), nil)[variable] != "" {
				return path
			}
			if scriptName.MatchString(entry.Name()) && inScript.Match(ReadFile(path)) {
				return path
			}
		}
	}
	return ""
}
