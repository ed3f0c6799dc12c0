package reference

import (
	"errors"
	"fmt"
	"html/template"

	yaml "go.yaml.in/yaml/v3"
)

// view is the content of the page.
type view struct {
	Title, Version, Summary string
	Description             string
	Groups                  []group
	Schemas                 []shape
}

type group struct {
	Name, Description string
	Operations        []call
}

// call is one operation.
type call struct {
	ID, Method, Path, Summary, Description string
	Parameters                             []param
	Body                                   *content
	Answers                                []answer
	Example                                Example
}

// param is a parameter of an operation and its location.
type param struct {
	row
	In string
}

type content struct {
	Kinds    []string
	Required bool
	Text     string
	Type     template.HTML // empty for bytes
	Rows     []row         // of a schema without a name
}

type answer struct {
	Status, Text string
	Kinds        []string
	Type         template.HTML
	Headers      []string
}

// shape is one schema.
type shape struct {
	Name, Text string
	Type       template.HTML
	Limits     string
	Pattern    string
	Rows       []row
}

// Page renders an OpenAPI document, as YAML, into one page of HTML.
func Page(document []byte) ([]byte, error) {
	v, err := viewOf(document)
	if err != nil {
		return nil, err
	}
	var m markup
	m.page(v)
	return m.Bytes(), nil
}

// Examples are the requests that the page shows, one for each operation, in its order.
func Examples(document []byte) ([]Example, error) {
	v, err := viewOf(document)
	if err != nil {
		return nil, err
	}
	var all []Example
	for _, g := range v.Groups {
		for i := range g.Operations {
			all = append(all, g.Operations[i].Example)
		}
	}
	return all, nil
}

// viewOf converts a document to the content of the page.
func viewOf(document []byte) (*view, error) {
	var c contract
	if err := yaml.Unmarshal(document, &c); err != nil {
		return nil, fmt.Errorf("reference: %w", err)
	}
	if len(c.Servers) == 0 {
		return nil, errors.New("reference: the contract names no server")
	}
	v, err := c.view()
	if err != nil {
		return nil, fmt.Errorf("reference: %w", err)
	}
	return v, nil
}

func (c *contract) view() (*view, error) {
	v := &view{Title: c.Info.Title, Version: c.Info.Version, Summary: c.Info.Summary, Description: c.Info.Description}
	at := make(map[string]int, len(c.Tags))
	for i, t := range c.Tags {
		at[t.Name] = i
		v.Groups = append(v.Groups, group{Name: t.Name, Description: t.Description})
	}
	for i := range c.Paths {
		path, item := c.Paths[i].Key, &c.Paths[i].Value
		for _, m := range []struct {
			name string
			op   *operation
		}{{"GET", item.Get}, {"POST", item.Post}, {"PUT", item.Put}, {"DELETE", item.Delete}} {
			if m.op == nil {
				continue
			}
			o, err := c.call(m.name, path, item, m.op)
			if err != nil {
				return nil, fmt.Errorf("%s %s: %w", m.name, path, err)
			}
			if len(m.op.Tags) == 0 {
				return nil, fmt.Errorf("%s %s has no tag", m.name, path)
			}
			g, ok := at[m.op.Tags[0]]
			if !ok {
				return nil, fmt.Errorf("%s %s: nobody tells of tag %q", m.name, path, m.op.Tags[0])
			}
			v.Groups[g].Operations = append(v.Groups[g].Operations, o)
		}
	}
	for i := range c.Components.Schemas {
		v.Schemas = append(v.Schemas, shapeOf(c.Components.Schemas[i].Key, &c.Components.Schemas[i].Value))
	}
	return v, nil
}

func shapeOf(name string, s *schema) shape {
	return shape{Name: name, Text: s.Description, Type: s.typeText(), Limits: s.limits(), Pattern: s.Pattern, Rows: s.nested().rows()}
}

func (c *contract) call(method, path string, item *pathItem, op *operation) (call, error) {
	o := call{ID: op.ID, Method: method, Path: path, Summary: op.Summary, Description: op.Description}
	var params []parameter
	for _, p := range append(append([]parameter(nil), item.Parameters...), op.Parameters...) {
		p, err := c.parameter(p)
		if err != nil {
			return o, err
		}
		params = append(params, p)
		r := param{row: row{Name: p.Name, Required: p.Required, Text: p.Description}, In: p.In}
		if p.Schema != nil {
			r.Type, r.Limits = p.Schema.typeText(), p.Schema.limits()
		}
		o.Parameters = append(o.Parameters, r)
	}
	b, err := c.body(op.RequestBody)
	if err != nil {
		return o, err
	}
	if b != nil {
		o.Body = &content{Required: b.Required, Text: b.Description}
		o.Body.Kinds, o.Body.Type, o.Body.Rows = contentTypes(b.Content)
	}
	for i := range op.Responses {
		a, err := c.answer(op.Responses[i].Key, op.Responses[i].Value)
		if err != nil {
			return o, err
		}
		o.Answers = append(o.Answers, a)
	}
	servers := c.Servers
	if len(item.Servers) > 0 {
		servers = item.Servers
	}
	o.Example, err = c.example(method, path, servers[0].URL, op, params, b)
	return o, err
}

func (c *contract) answer(status string, r response) (answer, error) {
	r, err := c.response(r)
	if err != nil {
		return answer{}, err
	}
	a := answer{Status: status, Text: r.Description}
	a.Kinds, a.Type, _ = contentTypes(r.Content)
	for i := range r.Headers {
		if _, err := c.header(r.Headers[i].Value); err != nil {
			return a, err
		}
		a.Headers = append(a.Headers, r.Headers[i].Key)
	}
	return a, nil
}

// contentTypes returns the content types, and the first schema.
func contentTypes(all ordered[media]) (kinds []string, typed template.HTML, rows []row) {
	for i := range all {
		kinds = append(kinds, all[i].Key)
		if s := all[i].Value.Schema; s != nil && typed == "" {
			typed, rows = s.typeText(), s.rows()
		}
	}
	return kinds, typed, rows
}

// statusTone is the colour of a status.
func statusTone(status string) string {
	switch status[0] {
	case '2', '3':
		return "good"
	case '5':
		return "bad"
	}
	return "warn"
}
