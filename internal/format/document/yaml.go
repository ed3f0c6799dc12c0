package document

import (
	"bytes"
	"errors"
	"io"
	"regexp"
	"strconv"
	"strings"

	yaml "go.yaml.in/yaml/v3"
)

// parseYAML parses all documents of a YAML file.
func parseYAML(text []byte) (list []Value, failed *Error) {
	dec := yaml.NewDecoder(bytes.NewReader(text))
	c := yamlConverter{budget: min(100_000+10*len(text), 2*maxValues)}
	for {
		var doc yaml.Node
		err := dec.Decode(&doc)
		if errors.Is(err, io.EOF) {
			return list, nil
		}
		if err != nil {
			return nil, yamlError(err, text)
		}
		v, failed := c.value(&doc)
		if failed != nil {
			return nil, failed
		}
		list = append(list, v)
	}
}

// yamlLine matches the place in an error of the parser.
var yamlLine = regexp.MustCompile(`^yaml: (?:line (\d+): )?(.*)$`)

func yamlError(err error, text []byte) *Error {
	m := yamlLine.FindStringSubmatch(strings.ReplaceAll(err.Error(), "\n", " "))
	if m == nil {
		return &Error{Reason: "is not YAML: " + err.Error()}
	}
	line, _ := strconv.Atoi(m[1]) // 0 = unknown
	reason := m[2]
	switch {
	case bytes.Contains(text, []byte("\u00a0")):
		reason += "; the file has no-break spaces, which are no spaces in YAML"
	case strings.Contains(reason, "tab character"), bytes.Contains(text, []byte("\n\t")):
		reason += "; indent with spaces, not with tabs"
	case strings.HasPrefix(reason, "mapping values are not allowed"):
		reason += "; put text with a colon in quotes, and check the indentation"
	}
	return &Error{Line: line, Reason: "is not YAML: " + reason}
}

// yamlConverter converts the nodes of the parser. Aliases repeat nodes, so it bounds their number.
type yamlConverter struct {
	budget int
	depth  int
}

const maxDepth = 1000

func (c *yamlConverter) value(n *yaml.Node) (v Value, failed *Error) {
	v.Line = int32(n.Line)
	c.budget--
	c.depth++
	defer func() { c.depth-- }()
	if c.budget < 0 || c.depth > maxDepth {
		return v, &Error{Line: n.Line, Reason: "has aliases that contain themselves, or too much of each other"}
	}
	switch n.Kind {
	case yaml.DocumentNode:
		return c.value(n.Content[0])
	case yaml.AliasNode:
		return c.value(n.Alias)
	case yaml.ScalarNode:
		v.Text, v.Quoted = n.Value, n.Style&(yaml.DoubleQuotedStyle|yaml.SingleQuotedStyle|yaml.LiteralStyle|yaml.FoldedStyle) != 0
		if n.ShortTag() != "!!null" {
			v.Kind = Scalar
		}
	case yaml.SequenceNode:
		v.Kind = List
		v.Items = make([]Value, len(n.Content))
		for i, item := range n.Content {
			if v.Items[i], failed = c.value(item); failed != nil {
				return v, failed
			}
		}
	case yaml.MappingNode:
		v.Kind = Map
		v.Items, failed = c.members(n)
	}
	return v, failed
}

func (c *yamlConverter) members(n *yaml.Node) ([]Value, *Error) {
	items := make([]Value, 0, len(n.Content))
	var merged []Value
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		member, failed := c.value(value)
		if failed != nil {
			return nil, failed
		}
		if name.Kind != yaml.ScalarNode {
			return nil, &Error{Line: name.Line, Reason: "has a member whose name is not text"}
		}
		if name.Style == 0 && (strings.HasPrefix(name.Value, "//") || strings.HasPrefix(name.Value, "/*")) {
			return nil, &Error{Line: name.Line, Reason: "has a comment in the style of JavaScript: begin comments with #"}
		}
		if name.ShortTag() == "!!merge" {
			merged = append(merged, member)
			continue
		}
		items = append(items, Value{Text: name.Value, Line: int32(name.Line), Kind: Scalar}, member)
	}
	if failed := twice(items); failed != nil {
		return nil, failed
	}
	return inherit(items, merged)
}

// inherit adds the members of merged maps (<<: *base), unless they are overridden.
func inherit(items, merged []Value) ([]Value, *Error) {
	for _, base := range merged {
		if base.Kind == List {
			var failed *Error
			if items, failed = inherit(items, base.Items); failed != nil {
				return nil, failed
			}
			continue
		}
		if base.Kind != Map {
			return nil, &Error{Line: int(base.Line), Field: "<<", Reason: "must be a map"}
		}
		have := Value{Kind: Map, Items: items}
		for i := 0; i < len(base.Items); i += 2 {
			if have.Member(base.Items[i].Text) == nil {
				items = append(items, base.Items[i], base.Items[i+1])
			}
		}
	}
	return items, nil
}
