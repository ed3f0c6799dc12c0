package environ

import (
	"path/filepath"
	"slices"
	"strings"
)

// dotenvNames are the files from which programs add variables to their environment.
var dotenvNames = []string{".env", ".env.local", ".env.development", ".env.production", ".gemini/.env", ".qwen/.env", ".openclaw/.env"}

// ReadDotenvs returns the variables of each file in the working directory, in the directories above it, and in the home directory.
// A run cannot know which of these files the program reads.
func ReadDotenvs(dir, home string) []Variables {
	directories := Ancestors(dir)
	if home != "" && !slices.Contains(directories, home) {
		directories = append(directories, home)
	}
	var files []Variables
	for _, dir := range directories {
		for _, name := range dotenvNames {
			if text := ReadFile(filepath.Join(dir, name)); text != nil {
				files = append(files, ParseDotenv(string(text)))
			}
		}
	}
	return files
}

// ParseDotenv reads lines of the form [export] NAME=VALUE. It is exact for names and URLs, which are all that a run needs.
func ParseDotenv(text string) Variables {
	env := Variables{}
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		name, value, found := strings.Cut(line, "=")
		name = strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(name), "export "))
		words := strings.Fields(value)
		if found && len(words) > 0 && !strings.HasPrefix(name, "#") {
			env[name] = strings.Trim(words[0], "\"'`")
		}
	}
	return env
}
