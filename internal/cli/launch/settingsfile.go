package launch

import (
	"bytes"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/pelletier/go-toml/v2"
	"go.yaml.in/yaml/v3"
)

// maxSettingsBytes is the size of the largest file of a program that a run reads.
const maxSettingsBytes = 16 << 20

// readSettingsFile returns the content of a regular file, or nil. Password managers offer some files as pipes, which can be read
// only once.
func readSettingsFile(path string) []byte {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxSettingsBytes {
		return nil
	}
	text, _ := os.ReadFile(path) // The program cannot read the file either.
	return bytes.TrimPrefix(text, []byte("\ufeff"))
}

// ancestors returns a directory and those above it, the nearest first.
func ancestors(dir string) []string {
	var all []string
	for ; dir != "" && !slices.Contains(all, dir); dir = filepath.Dir(dir) {
		all = append(all, dir)
	}
	return all
}

// tree is the content of a file of settings. Its methods treat a value of another type as absent.
type tree map[string]any

func (t tree) at(path ...string) tree {
	for _, name := range path {
		t, _ = t[name].(map[string]any)
	}
	return t
}

func (t tree) text(name string) string {
	text, _ := t[name].(string)
	return text
}

// texts returns a list of texts. One text counts as a list.
func (t tree) texts(name string) []string {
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

func (t tree) names() []string { return slices.Sorted(maps.Keys(t)) }

// open returns the object at a path, and creates it if necessary.
func (t tree) open(path ...string) tree {
	for _, name := range path {
		if t.at(name) == nil {
			t[name] = map[string]any{}
		}
		t = t.at(name)
	}
	return t
}

// merge adds the values of another tree, which take precedence.
func (t tree) merge(other tree) {
	for name, value := range other {
		if inner := other.at(name); inner != nil {
			t.open(name).merge(inner)
		} else {
			t[name] = value
		}
	}
}

// readSettings reads a file of JSON, TOML or YAML, and returns nil if there is none. It warns of a file that it cannot parse.
func (p *program) readSettings(path string) tree {
	text := readSettingsFile(path)
	if len(bytes.TrimSpace(text)) == 0 {
		return nil
	}
	var t map[string]any
	var err error
	switch filepath.Ext(path) {
	case ".toml":
		err = toml.Unmarshal(text, &t)
	case ".yml", ".yaml":
		err = yaml.Unmarshal(text, &t)
	default:
		t, err = parseLenientJSON(text)
	}
	if err != nil { // The error may quote a key.
		p.warn("clawd cannot parse %s, so a gateway or a proxy in that file is not limited: correct the file", path)
	}
	return t
}

// parseLenientJSON reads an object that may have comments, trailing commas, single quotes and bare names. Without its comments,
// such a text is YAML.
func parseLenientJSON(text []byte) (t map[string]any, err error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&t) == nil {
		return t, nil
	}
	t = nil
	err = yaml.Unmarshal(withoutComments(text), &t)
	return t, err
}

// withoutComments also puts a space behind each colon, and replaces tabs, as YAML demands.
func withoutComments(text []byte) []byte {
	var out []byte
	var quote byte
	for at := 0; at < len(text); at++ {
		switch c, rest := text[at], text[at:]; {
		case quote != 0 && c == '\\' && len(rest) > 1:
			at++
			if rest[1] == '/' { // YAML 1.1 lacks this escape.
				out = append(out, '/')
			} else {
				out = append(out, rest[:2]...)
			}
		case quote != 0:
			out = append(out, c)
			if c == quote {
				quote = 0
			}
		case c == '"' || c == '\'':
			out = append(out, c)
			quote = c
		case bytes.HasPrefix(rest, []byte("//")):
			comment, _, _ := bytes.Cut(rest, []byte("\n"))
			at += len(comment) - 1
		case bytes.HasPrefix(rest, []byte("/*")):
			comment, _, _ := bytes.Cut(rest[2:], []byte("*/"))
			at += len(comment) + len("/**/") - 1
		case c == ':':
			out = append(out, ": "...)
		case c == '\t':
			out = append(out, ' ')
		default:
			out = append(out, c)
		}
	}
	return out
}
