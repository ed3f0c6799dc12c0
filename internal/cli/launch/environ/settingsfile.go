package environ

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/titanous/json5"

	"github.com/openclaw/clawd/internal/format/textfile"
	"github.com/openclaw/clawd/internal/platform/atomicfile"
)

// maxSettingsBytes is the size of the largest file of a program that a run reads.
const maxSettingsBytes = 16 << 20

// ReadFile returns the content of a regular file, or nil. Password managers offer some files as pipes, which can be read
// only once.
func ReadFile(path string) []byte {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxSettingsBytes {
		return nil
	}
	text, _ := os.ReadFile(path) // The program cannot read the file either.
	return textfile.ToUTF8(text)
}

// ReplaceFile changes a file of the user in one step. The file keeps its permissions, and a link
// to it stays a link.
func ReplaceFile(path, text string) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, []byte(text), info.Mode().Perm())
}

// Ancestors returns a directory and those above it, the nearest first.
func Ancestors(dir string) []string {
	var all []string
	for ; dir != "" && !slices.Contains(all, dir); dir = filepath.Dir(dir) {
		all = append(all, dir)
	}
	return all
}

// Tree is the content of a file of settings. Its methods treat a value of another type as absent.
type Tree map[string]any

// At returns the object at a path, or nil.
func (t Tree) At(path ...string) Tree {
	for _, name := range path {
		t, _ = t[name].(map[string]any)
	}
	return t
}

// Text returns a member that is a text, or "".
func (t Tree) Text(name string) string {
	text, _ := t[name].(string)
	return text
}

// Texts returns a list of texts. One text counts as a list.
func (t Tree) Texts(name string) []string {
	list, isList := t[name].([]any)
	if !isList {
		list = []any{t[name]}
	}
	var texts []string
	for _, value := range list {
		if text, ok := value.(string); ok {
			texts = append(texts, text)
		}
	}
	return texts
}

// Names returns the sorted names of the members.
func (t Tree) Names() []string { return slices.Sorted(maps.Keys(t)) }

// Open returns the object at a path, and creates it if necessary.
func (t Tree) Open(path ...string) Tree {
	for _, name := range path {
		if t.At(name) == nil {
			t[name] = map[string]any{}
		}
		t = t.At(name)
	}
	return t
}

// Merge adds the values of another tree, which take precedence.
func (t Tree) Merge(other Tree) {
	for name, value := range other {
		if inner := other.At(name); inner != nil {
			t.Open(name).Merge(inner)
		} else {
			t[name] = value
		}
	}
}

// ParseJSON5 reads an object that may have comments, trailing commas, single quotes and bare names.
func ParseJSON5(text []byte) (t map[string]any, err error) {
	err = json5.NewDecoder(bytes.NewReader(text)).Decode(&t)
	return t, err
}

// ResolvePath returns the file that a path names for a process in dir.
func ResolvePath(dir, path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, path)
}
