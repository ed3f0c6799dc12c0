package document

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"

	"github.com/openclaw/clawd/internal/format/jsonlex"
)

// parseJSON parses one or more JSON values. encoding/json checks the syntax and bounds the depth.
func parseJSON(text []byte) (list []Value, failed *Error) {
	dec := json.NewDecoder(bytes.NewReader(text))
	p := jsonParser{text: text, line: 1}
	for {
		var raw json.RawMessage
		err := dec.Decode(&raw)
		if errors.Is(err, io.EOF) {
			return list, nil
		}
		if err != nil {
			return nil, p.syntaxError(text[p.i:], errors.Is(err, io.ErrUnexpectedEOF))
		}
		// No separator need follow a number or a literal at the top level, so the parser must not see the next value.
		p.text = text[:dec.InputOffset()]
		v, failed := p.value()
		if failed != nil {
			return nil, failed
		}
		list = append(list, v)
	}
}

// jsonParser builds values from valid JSON.
type jsonParser struct {
	text []byte
	i    int
	line int32
}

// syntaxError describes the error in the rest of the text.
func (p *jsonParser) syntaxError(rest []byte, truncated bool) *Error {
	var syntax *json.SyntaxError
	err := json.Unmarshal(rest, new(json.RawMessage))
	if !errors.As(err, &syntax) {
		return &Error{Line: int(p.line), Reason: "is not JSON"}
	}
	reason := "is not JSON: " + syntax.Error()
	if truncated {
		reason = "is not JSON: the file ends too early"
	}
	before := rest[:min(max(syntax.Offset-1, 0), int64(len(rest)))]
	return &Error{Line: int(p.line) + bytes.Count(before, []byte{'\n'}), Reason: reason}
}

// skipTo moves to a position, and counts the lines before it.
func (p *jsonParser) skipTo(end int) {
	p.line += int32(bytes.Count(p.text[p.i:end], []byte{'\n'}))
	p.i = end
}

func (p *jsonParser) value() (v Value, failed *Error) {
	p.skipTo(jsonlex.Space(p.text, p.i))
	v.Line = p.line
	switch p.text[p.i] {
	case '{':
		v.Kind = Map
		v.Items, failed = p.members()
	case '[':
		v.Kind = List
		for p.i++; p.more(); {
			item, failed := p.value()
			if failed != nil {
				return v, failed
			}
			v.Items = append(v.Items, item)
		}
	case '"':
		v.Kind, v.Quoted = Scalar, true
		v.Text, failed = p.string()
	default:
		if v.Text = string(p.token()); v.Text != "null" {
			v.Kind = Scalar
		}
	}
	return v, failed
}

func (p *jsonParser) members() (items []Value, failed *Error) {
	for p.i++; p.more(); {
		name := Value{Kind: Scalar, Quoted: true, Line: p.line}
		if name.Text, failed = p.string(); failed != nil {
			return nil, failed
		}
		p.skipTo(jsonlex.Space(p.text, p.i) + 1) // and the colon
		value, failed := p.value()
		if failed != nil {
			return nil, failed
		}
		items = append(items, name, value)
	}
	return items, twice(items)
}

// more skips to the next element of an array or object, or behind its end.
func (p *jsonParser) more() bool {
	end, more := jsonlex.Next(p.text, p.i)
	p.skipTo(end)
	return more
}

// token skips a string, a number or a literal, and returns it as it is written.
func (p *jsonParser) token() []byte {
	start := p.i
	p.i = jsonlex.Value(p.text, start)
	return p.text[start:p.i]
}

func (p *jsonParser) string() (string, *Error) {
	content, err := jsonlex.Unquote(p.token())
	if err != nil {
		return "", &Error{Line: int(p.line), Reason: `has a string with half of a surrogate pair (\ud800 to \udfff)`}
	}
	return string(content), nil
}

// fewMembers can be compared with each other faster than with a map.
const fewMembers = 24

// twice returns an error if two members have the same name.
func twice(items []Value) *Error {
	again := func(v *Value) *Error { return &Error{Line: int(v.Line), Field: v.Text, Reason: "is given twice"} }
	if len(items) > 2*fewMembers {
		seen := make(map[string]bool, len(items)/2)
		for i := 0; i < len(items); i += 2 {
			if seen[items[i].Text] {
				return again(&items[i])
			}
			seen[items[i].Text] = true
		}
		return nil
	}
	for i := 2; i < len(items); i += 2 {
		for k := 0; k < i; k += 2 {
			if items[k].Text == items[i].Text {
				return again(&items[i])
			}
		}
	}
	return nil
}
