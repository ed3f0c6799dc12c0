package reference

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	yaml "go.yaml.in/yaml/v3"

	"github.com/openclaw/clawd/internal/format/shell"
)

// Example is one request of the API.
type Example struct {
	Operation string // its id
	Method    string
	Server    string // from the document
	Path      string // and query
	Type      string // content type of the body, if there is one
	Body      string
}

// Curl returns the command that sends the request.
func (e *Example) Curl() string {
	var b strings.Builder
	b.WriteString("curl ")
	switch {
	case e.Method == "GET", e.Method == "POST" && e.Body != "":
	default:
		b.WriteString("-X " + e.Method + " ")
	}
	b.WriteString(shell.InQuotes(e.Server + e.Path))
	if e.Body != "" {
		if e.Type != "" {
			b.WriteString(" \\\n  -H " + shell.InQuotes("Content-Type: "+e.Type))
		}
		b.WriteString(" \\\n  -d " + shell.InQuotes(e.Body))
	}
	return b.String()
}

// example builds a request from the examples of the document: required parameters and the body.
func (c *contract) example(method, path, server string, op *operation, params []parameter, b *body) (Example, error) {
	e := Example{Operation: op.ID, Method: method, Server: server}
	query := url.Values{}
	for _, p := range params {
		switch {
		case !p.Required:
		case p.Example == nil:
			return e, fmt.Errorf("parameter %s has no example", p.Name)
		case p.In == "path":
			path = strings.ReplaceAll(path, "{"+p.Name+"}", escaped(fmt.Sprint(p.Example)))
		case p.In == "query":
			query.Set(p.Name, fmt.Sprint(p.Example))
		}
	}
	e.Path = path
	if len(query) > 0 {
		e.Path += "?" + query.Encode()
	}
	if b == nil || len(b.Content) == 0 {
		return e, nil
	}
	for _, m := range b.Content {
		if len(m.Value.Examples) == 0 {
			continue
		}
		var err error
		e.Type, e.Body, err = written(m.Key, &m.Value.Examples[0].Value.Value)
		return e, err
	}
	e.Type, e.Body = b.Content[0].Key, "@message"
	return e, nil
}

// escaped escapes a path segment. A colon is valid and stays readable.
func escaped(s string) string { return strings.ReplaceAll(url.PathEscape(s), "%3A", ":") }

// written returns an example body with its fields in the order of the document.
func written(kind string, value *yaml.Node) (contentType, text string, err error) {
	if value.Kind == yaml.ScalarNode {
		return "text/plain", value.Value, nil
	}
	text, err = compact(value)
	return kind, text, err
}

func compact(n *yaml.Node) (string, error) {
	switch n.Kind {
	case yaml.MappingNode:
		parts := make([]string, 0, len(n.Content)/2)
		for i := 0; i+1 < len(n.Content); i += 2 {
			v, err := compact(n.Content[i+1])
			if err != nil {
				return "", err
			}
			name, err := json.Marshal(n.Content[i].Value)
			if err != nil {
				return "", err
			}
			parts = append(parts, string(name)+":"+v)
		}
		return "{" + strings.Join(parts, ",") + "}", nil
	case yaml.SequenceNode:
		parts := make([]string, 0, len(n.Content))
		for _, item := range n.Content {
			v, err := compact(item)
			if err != nil {
				return "", err
			}
			parts = append(parts, v)
		}
		return "[" + strings.Join(parts, ",") + "]", nil
	}
	var v any
	if err := n.Decode(&v); err != nil {
		return "", err
	}
	text, err := json.Marshal(v)
	return string(text), err
}
