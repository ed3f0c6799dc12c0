package reference

import (
	"fmt"
	"html"
	"html/template"
	"strings"

	yaml "go.yaml.in/yaml/v3"
)

// row is one property of an object or of a nested object.
type row struct {
	Name     string
	Required bool
	Type     template.HTML
	Limits   string
	Text     string
}

// maxDepth limits the nesting of anonymous objects in a table.
const maxDepth = 4

// rows lists the properties of a schema and of its anonymous objects by path.
func (s *schema) rows() []row { return s.rowsBelow("", maxDepth) }

func (s *schema) rowsBelow(prefix string, depth int) []row {
	var all []row
	required := make(map[string]bool, len(s.Required))
	for _, name := range s.Required {
		required[name] = true
	}
	for i := range s.Properties {
		p := &s.Properties[i].Value
		name := s.Properties[i].Key
		all = append(all, row{Name: prefix + name, Required: required[name], Type: p.typeText(), Limits: p.limits(), Text: p.Description})
		if depth > 0 {
			all = append(all, p.nested().rowsBelow(prefix+name+p.step(), depth-1)...)
		}
	}
	for _, list := range [][]schema{s.AllOf, s.AnyOf, s.OneOf} {
		for i := range list {
			all = append(all, list[i].rowsBelow(prefix, depth)...)
		}
	}
	return all
}

// nested is a nested object whose properties are shown with those of its parent.
func (s *schema) nested() *schema {
	if s.Items != nil {
		return s.Items.nested()
	}
	return s
}

func (s *schema) step() string {
	if s.Items != nil {
		return "[]" + s.Items.step()
	}
	return "."
}

// typeText describes a type in words, with links to schemas.
func (s *schema) typeText() template.HTML {
	return template.HTML(s.words()) //nolint:gosec // names are escaped
}

func (s *schema) words() string {
	switch {
	case s.Ref != "":
		name := html.EscapeString(s.Ref[strings.LastIndexByte(s.Ref, '/')+1:])
		return `<a href="#schema-` + name + `">` + name + `</a>`
	case s.Const != nil:
		return "<code>" + html.EscapeString(fmt.Sprint(s.Const)) + "</code>"
	case len(s.Enum) > 0:
		return s.choices()
	case s.Items != nil:
		return "list of " + s.Items.words()
	case len(s.AllOf) > 0:
		return joinWords(s.AllOf, " with ")
	case len(s.AnyOf) > 0:
		return joinWords(s.AnyOf, " or ")
	case len(s.OneOf) > 0:
		return joinWords(s.OneOf, " or ")
	}
	kind := strings.Join(s.Type, " or ")
	if kind == "" {
		kind = "any"
	}
	if s.Format != "" && s.Format != "int64" {
		kind = s.Format
	}
	if s.Additional.Kind == yaml.MappingNode {
		var of schema
		if s.Additional.Decode(&of) == nil {
			kind = "object of " + of.words()
		}
	}
	return kind
}

func (s *schema) choices() string {
	texts := make([]string, 0, len(s.Enum))
	for _, v := range s.Enum {
		if text := fmt.Sprint(v); text != "" {
			texts = append(texts, "<code>"+html.EscapeString(text)+"</code>")
		}
	}
	return strings.Join(texts, " | ")
}

func joinWords(list []schema, by string) string {
	texts := make([]string, 0, len(list))
	for i := range list {
		w := list[i].words()
		if w != "any" { // a schema that only requires fields has no type
			texts = append(texts, w)
		}
	}
	return strings.Join(texts, by)
}

// limits describes the permitted values and the default.
func (s *schema) limits() string {
	var texts []string
	add := func(format string, args ...any) { texts = append(texts, fmt.Sprintf(format, args...)) }
	switch {
	case s.Minimum != "" && s.Maximum != "":
		add("%s to %s", s.Minimum, s.Maximum)
	case s.ExclusiveMinimum != "" && s.Maximum != "":
		add("above %s, to %s", s.ExclusiveMinimum, s.Maximum)
	case s.Minimum != "":
		add("from %s", s.Minimum)
	case s.ExclusiveMinimum != "":
		add("above %s", s.ExclusiveMinimum)
	case s.Maximum != "":
		add("to %s", s.Maximum)
	}
	texts = append(texts, countLimits(s.MinLength, s.MaxLength, "character")...)
	texts = append(texts, countLimits(s.MinItems, s.MaxItems, "item")...)
	if s.ContentEncoding != "" {
		add("as %s", s.ContentEncoding)
	}
	if s.Default != nil {
		add("default %v", s.Default)
	}
	return strings.Join(texts, "; ")
}

// countLimits describes the permitted number of items. The minimum of one is omitted, because nearly all have it.
func countLimits(least, most *int64, what string) []string {
	switch {
	case most != nil && *most == 1:
		return []string{"at most one " + what}
	case least != nil && *least > 1 && most != nil:
		return []string{fmt.Sprintf("%d to %d %ss", *least, *most, what)}
	case most != nil:
		return []string{fmt.Sprintf("at most %d %ss", *most, what)}
	}
	return nil
}
