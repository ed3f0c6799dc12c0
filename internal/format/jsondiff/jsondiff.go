// Package jsondiff finds the fields in which the JSON forms of two values differ. Its functions are
// safe for concurrent use.
package jsondiff

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Field is a field that differs, with its values as JSON. A missing value is empty.
type Field struct {
	Field  string          `json:"field"` // a path such as limits[0].capacity
	Before json.RawMessage `json:"before,omitempty"`
	After  json.RawMessage `json:"after,omitempty"`
}

// Encode returns the JSON of a value, or nil if the value is nil or a nil pointer.
func Encode(v any) (json.RawMessage, error) {
	var text bytes.Buffer
	enc := json.NewEncoder(&text)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return nil, err
	}
	value := bytes.TrimSpace(text.Bytes())
	if string(value) == "null" {
		return nil, nil
	}
	return value, nil
}

// Compare returns the fields that differ, ordered by their paths. Either value may be nil.
func Compare(before, after any) (list []Field, err error) {
	var fields [2]map[string]json.RawMessage
	for i, v := range []any{before, after} {
		fields[i] = make(map[string]json.RawMessage)
		value, err := Encode(v)
		if err != nil {
			return nil, err
		}
		if value != nil {
			flatten(fields[i], "", value)
		}
	}
	all := maps.Clone(fields[0])
	maps.Copy(all, fields[1])
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if from, to := fields[0][name], fields[1][name]; !bytes.Equal(from, to) {
			list = append(list, Field{name, from, to})
		}
	}
	return list, nil
}

// flatten adds the values below path to fields. A list without objects is one value.
func flatten(fields map[string]json.RawMessage, path string, value json.RawMessage) {
	var members map[string]json.RawMessage
	var items []json.RawMessage
	switch {
	case value[0] == '{' && json.Unmarshal(value, &members) == nil:
		for name, member := range members {
			flatten(fields, strings.TrimPrefix(path+"."+name, "."), member)
		}
	case bytes.HasPrefix(value, []byte("[{")) && json.Unmarshal(value, &items) == nil:
		for i, item := range items {
			flatten(fields, fmt.Sprintf("%s[%d]", path, i), item)
		}
	default:
		fields[path] = value
	}
}

// Change returns the field in words, such as "capacity from 5 to 8".
func (f *Field) Change() string {
	return f.Field + " from " + valueText(f.Before) + " to " + valueText(f.After)
}

// Value returns the field of an object that was created or deleted, such as "capacity 5".
func (f *Field) Value() string {
	if f.After == nil {
		return f.Field + " " + valueText(f.Before)
	}
	return f.Field + " " + valueText(f.After)
}

// valueText keeps the quotes of a string only if a reader could mistake where it ends.
func valueText(value json.RawMessage) string {
	text := string(value)
	switch {
	case value == nil:
		return "none"
	case len(text) > len(`""`) && text[0] == '"' && !strings.ContainsAny(text, ` ;\`):
		return text[1 : len(text)-1]
	}
	return text
}
