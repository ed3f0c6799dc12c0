package document

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/internal/format/textfile"
)

// File is a parsed file.
type File struct {
	Name      string
	Documents []Value // YAML files and JSON Lines can have several
}

// Kind is the kind of a value.
type Kind uint8

// The kinds. A scalar is text, a number or a boolean: the type into which it is decoded decides.
const (
	Null Kind = iota
	Scalar
	List
	Map
)

// Value is a node of a document.
type Value struct {
	Text   string // of a scalar, without quotes and escapes
	Items  []Value
	Line   int32
	Kind   Kind
	Quoted bool // the scalar was written as a string
}

// Members calls yield with each member of a map, in the order of the file.
func (v *Value) Members(yield func(name string, member *Value) bool) {
	for i := 0; v.Kind == Map && i+1 < len(v.Items); i += 2 {
		if !yield(v.Items[i].Text, &v.Items[i+1]) {
			return
		}
	}
}

// Member returns a member of a map, or nil.
func (v *Value) Member(name string) *Value {
	for have, member := range v.Members {
		if have == name {
			return member
		}
	}
	return nil
}

// at returns the value at a path such as limits[1].capacity, or the innermost value around it.
func (v *Value) at(path string) *Value {
	for path != "" {
		var next *Value
		if index, rest, ok := strings.Cut(strings.TrimPrefix(path, "["), "]"); ok && path[0] == '[' {
			if i, err := strconv.Atoi(index); err == nil && v.Kind == List && i >= 0 && i < len(v.Items) {
				next = &v.Items[i]
			}
			path = rest
		} else {
			end := strings.IndexAny(path, ".[")
			if end < 0 {
				end = len(path)
			}
			next, path = v.Member(path[:end]), path[end:]
		}
		if next == nil {
			return v
		}
		v, path = next, strings.TrimPrefix(path, ".")
	}
	return v
}

// Error is an error with its place in a file.
type Error struct {
	File   string
	Line   int
	Field  string // path from the decoded value; "" = the value itself
	Reason string // completes "<field> …"
}

func (e *Error) Error() string {
	place := e.File
	if place != "" && e.Line > 0 {
		place += ":" + strconv.Itoa(e.Line)
	}
	if place == "" {
		return strings.TrimSpace(e.Field + " " + e.Reason)
	}
	if e.Field == "" {
		return place + ": " + e.Reason
	}
	return place + " " + e.Field + " " + e.Reason
}

// Errorf returns an error about the field of a value, which begins with the field's line.
func (f *File) Errorf(v *Value, field, format string, args ...any) error {
	return &Error{File: f.Name, Line: int(v.at(field).Line), Field: field, Reason: fmt.Sprintf(format, args...)}
}

// Elements returns the elements of a file that contains one element, a list, or an object with the
// list as its member, in each document.
func (f *File) Elements(member string) (list []*Value) {
	for i := range f.Documents {
		d := &f.Documents[i]
		if inner := d.Member(member); inner != nil && inner.Kind == List {
			d = inner
		}
		switch d.Kind {
		case Null:
		case List:
			for k := range d.Items {
				list = append(list, &d.Items[k])
			}
		default:
			list = append(list, d)
		}
	}
	return list
}

// Parse parses a YAML or JSON file in any encoding that textfile.Decode knows.
func Parse(name string, content []byte) (*File, error) {
	text, err := textfile.Decode(content)
	if err != nil {
		return nil, &Error{File: name, Reason: "is " + err.Error()}
	}
	if separators(text) > maxValues {
		return nil, &Error{File: name, Reason: fmt.Sprintf("has more than %d names, values and lines: split it into several files", maxValues)}
	}
	f := &File{Name: name}
	text = unfenced(bytes.TrimRight(text, " \t\r\n"))
	start := bytes.TrimLeft(text, " \t\r\n")
	named := strings.HasSuffix(strings.ToLower(name), ".json")
	var jsonErr *Error
	if len(start) > 0 && (named || start[0] == '{' || start[0] == '[') {
		if f.Documents, jsonErr = parseJSON(text); jsonErr == nil {
			return f, nil
		}
	}
	// Flow style also begins with a brace, and people write JSON with comments and trailing commas.
	documents, yamlErr := parseYAML(text)
	switch {
	case yamlErr == nil:
		f.Documents = documents
		return f, nil
	case jsonErr != nil && (named || looksLikeJSON(start)):
		yamlErr = jsonErr
	}
	yamlErr.File = name
	return nil, yamlErr
}

// maxValues bounds the memory of a parsed file, which its size does not: a value of two bytes takes some
// hundred. A hundred thousand policies have about half as many.
const maxValues = 2_000_000

// separators estimates the number of values in YAML or JSON without parsing it.
func separators(text []byte) (n int) {
	for _, s := range []string{",", ":", "\n", "[", "- "} {
		n += bytes.Count(text, []byte(s))
	}
	return n - bytes.Count(text, []byte(",\n"))
}

// unfenced removes the fence of a Markdown code block, which is copied with the text in it. The numbers
// of the lines stay.
func unfenced(text []byte) []byte {
	const fence = "```"
	inner, closed := bytes.CutSuffix(text, []byte(fence))
	if !closed || !bytes.HasPrefix(text, []byte(fence)) || len(inner) < len(fence) {
		return text
	}
	return inner[max(bytes.IndexByte(inner, '\n'), 0):]
}

// looksLikeJSON reports whether the first member is written as in JSON.
func looksLikeJSON(text []byte) bool {
	return bytes.HasPrefix(bytes.TrimLeft(text, "{[ \t\r\n"), []byte{'"'})
}
