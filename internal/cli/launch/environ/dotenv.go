package environ

import (
	"cmp"
	"os"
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
	return readDotenvsIn(directories, environment)
}

// The search of a project ends at these bounds, so that a large tree does not delay a start.
const (
	maxProjectDirectories = 2000
	maxDirectoryEntries   = 1000
)

// dependencyDirectories contain the code of other projects.
var dependencyDirectories = []string{"node_modules", "vendor", "venv", "site-packages", "__pycache__"}

// ReadProjectDotenvs returns the variables of the files that ReadDotenvs leaves out: those below the
// working directory, and in the rest of its repository. The home directory is no project.
func ReadProjectDotenvs(dir, home string, environment Variables) []Variables {
	top, _ := FindRepository(dir)
	queue := slices.DeleteFunc(slices.Compact([]string{dir, top}), func(root string) bool {
		return root == "" || slices.Contains(Ancestors(home), root)
	})
	var found []string
	for i := 0; i < len(queue); i++ {
		hasDotenv := false
		for _, entry := range firstEntries(queue[i]) {
			name := entry.Name()
			hasDotenv = hasDotenv || slices.Contains(dotenvNames, name)
			isForeign := strings.HasPrefix(name, ".") || slices.Contains(dependencyDirectories, name)
			if !entry.IsDir() || isForeign || len(queue) == maxProjectDirectories {
				continue
			}
			if path := filepath.Join(queue[i], name); path != dir {
				queue = append(queue, path)
			}
		}
		if hasDotenv && !slices.Contains(Ancestors(dir), queue[i]) {
			found = append(found, queue[i])
		}
	}
	return readDotenvsIn(found, environment)
}

// firstEntries ignores errors, because the program cannot read such a directory either.
func firstEntries(dir string) []os.DirEntry {
	file, err := os.Open(dir)
	if err != nil {
		return nil
	}
	entries, _ := file.ReadDir(maxDirectoryEntries)
	_ = file.Close()
	return entries
}

func readDotenvsIn(directories []string, environment Variables) []Variables {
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
	for line := range strings.Lines(text) {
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
