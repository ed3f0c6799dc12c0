package environ

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/joho/godotenv"
)

// dotenvNames are the files from which programs add variables to their environment.
var dotenvNames = []string{".env", ".env.local", ".env.development", ".env.production", ".gemini/.env", ".qwen/.env", ".openclaw/.env"}

// ReadDotenvs returns the variables of each file in the working directory, in the directories above it, and in the home directory.
// A run cannot know which of these files the program reads.
func ReadDotenvs(dir, home string, environment Variables) []Variables {
	directories := Ancestors(dir)
	if home != "" && !slices.Contains(directories, home) {
		directories = append(directories, home)
	}
	var files []Variables
	for _, dir := range directories {
		for _, name := range dotenvNames {
			if text := ReadFile(filepath.Join(dir, name)); text != nil {
				files = append(files, ParseDotenv(string(text), environment))
			}
		}
	}
	return files
}

// reference matches the name in ${NAME} or $NAME.
var reference = regexp.MustCompile(`\$\{?(\w+)`)

// ParseDotenv reads a .env file, whose values may refer to earlier lines and to the environment.
// Programs skip an invalid line, where the library would stop, so the library gets one line at a
// time. That loses values of several lines, which are neither keys nor URLs.
func ParseDotenv(text string, environment Variables) Variables {
	const maxValueBytes = 4096 // Otherwise, references could double a value with each line.
	file := Variables{}
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		if len(line) > maxValueBytes {
			continue
		}
		known := map[string]string{}
		for _, match := range reference.FindAllStringSubmatch(line, -1) {
			known[match[1]] = cmp.Or(file[match[1]], environment[match[1]])
		}
		definitions, _ := godotenv.Marshal(known)                  // It has no errors.
		values, _ := godotenv.Unmarshal(definitions + "\n" + line) // An invalid line sets nothing.
		for name, value := range values {
			if name != "" && value != known[name] && len(value) <= maxValueBytes {
				file[name] = value
			}
		}
	}
	return file
}
