package api

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"reflect"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/openclaw/clawd/internal/format/wirejson"
	"github.com/openclaw/clawd/ratelimit"
)

// decodeJSON decodes the body of a request. Its errors name the invalid field.
func decodeJSON(data []byte, v any) error {
	if err := checkLists(data); err != nil {
		return err
	}
	if err := wirejson.UnmarshalStrictly(data, v); err != nil {
		return jsonFault(err)
	}
	return nil
}

// decodeObject replaces *into. Unlike decodeJSON, it rejects null.
func decodeObject[T any](data []byte, into *T) error {
	if len(data) == 0 {
		return Invalid("body", "is empty")
	}
	*into = *new(T)
	if err := decodeJSON(data, into); err != nil {
		return err
	}
	if jsontext.Value(data).Kind() != '{' {
		return Invalid("body", "must be a JSON object")
	}
	return nil
}

// maxPlainMembers of an object are taken for the fields of a struct, and further ones for the elements of a map.
const maxPlainMembers = 64

// checkLists bounds the lists and maps of a body. Three bytes of JSON can become a struct of several hundred bytes, so the size of a body
// does not bound the memory to decode it.
func checkLists(data []byte) error {
	if bytes.Count(data, []byte(","))+bytes.Count(data, []byte("[")) < maxListElements {
		return nil
	}
	d := jsontext.NewDecoder(bytes.NewBuffer(data), jsontext.AllowDuplicateNames(true))
	for all := 0; ; {
		if before, counts := nextElement(d); counts {
			if before >= maxListElements {
				return Invalid("body", "has a list of more than %d elements", maxListElements)
			}
			all++
			if all > maxBodyElements {
				return Invalid("body", "has more than %d elements in its lists: divide it", maxBodyElements)
			}
		}
		if _, err := d.ReadToken(); err != nil {
			return jsonFault(err)
		}
		if d.StackDepth() == 0 {
			return nil
		}
	}
}

// nextElement reports whether the next token begins an element of a list or a map, and how many precede it. Numbers in a list do not
// count, because they stay small.
func nextElement(d *jsontext.Decoder) (before int64, counts bool) {
	holder, tokens := d.StackIndex(d.StackDepth())
	if holder == '{' {
		return tokens / 2, tokens%2 == 1 && tokens/2 > maxPlainMembers
	}
	next := d.PeekKind()
	return tokens, holder == '[' && next != jsontext.KindNumber && next != jsontext.KindEndArray && next != jsontext.KindInvalid
}

// jsonFault converts an error of the codec into a FieldError.
func jsonFault(err error) error {
	if misfit, ok := errors.AsType[*json.SemanticError](err); ok {
		if errors.Is(err, json.ErrUnknownName) {
			return inside(misfit.JSONPointer.Parent(), unknown("", misfit.JSONPointer.LastToken(), "field"))
		}
		return inside(misfit.JSONPointer, reasonOf(misfit))
	}
	syntax, ok := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case !ok, errors.Is(err, io.ErrUnexpectedEOF):
		return Invalid("body", "is not JSON: it ends too early")
	case errors.Is(err, jsontext.ErrDuplicateName):
		return inside(syntax.JSONPointer, twice(""))
	}
	return Invalid("body", "is not JSON: %s, at byte %d", syntax.Err, syntax.ByteOffset+1)
}

// reasonOf says why a value does not fit its type. The error has a field only if it is about a member of that value.
func reasonOf(e *json.SemanticError) error {
	if field, ok := errors.AsType[*FieldError](e.Err); ok {
		return field
	}
	if name, reason, ok := foreignField(e.Err); ok {
		return Invalid(name, "%s", reason)
	}
	switch {
	case errors.Is(e.Err, ratelimit.ErrInvalidDecimal):
		return Invalid("", notADecimal)
	case errors.Is(e.Err, ratelimit.ErrInvalidQuantity):
		return Invalid("", `must be an amount of at most nine digits after the point, such as "0.0125"`)
	case errors.Is(e.Err, strconv.ErrSyntax), errors.Is(e.Err, strconv.ErrRange):
		return Invalid("", "must be %s, not a JSON number %.40s", typeText(e.GoType), e.JSONValue)
	case e.Err == nil:
		return Invalid("", "must be %s, not a JSON %s", typeText(e.GoType), kindNames[e.JSONKind])
	}
	return Invalid("", "is not valid: %s", strings.TrimPrefix(e.Err.Error(), "json: "))
}

var kindNames = map[jsontext.Kind]string{'"': "string", '0': "number", 't': "bool", 'f': "bool", '{': "object", '[': "array"}

// inside prefixes the field of an error with the place of its value, as in events[1].input_tokens.
func inside(place jsontext.Pointer, err error) error {
	field, _ := errors.AsType[*FieldError](err)
	if field.Field == "body" {
		return err
	}
	var path strings.Builder
	for step := range place.Tokens() {
		if _, err := strconv.Atoi(step); err == nil {
			path.WriteString("[" + step + "]")
		} else {
			path.WriteString("." + step)
		}
	}
	if field.Field != "" {
		path.WriteString("." + field.Field)
	}
	return &FieldError{Field: cmp.Or(strings.TrimPrefix(path.String(), "."), "body"), Reason: field.Reason, Kind: field.Kind}
}

// typeText describes the JSON form of a Go type.
func typeText(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return typeText(t.Elem())
	case reflect.Bool:
		return "true or false"
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return "a whole number within its range"
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return "a whole number from 0 on"
	case reflect.Float32, reflect.Float64:
		return "a number"
	case reflect.Slice, reflect.Array:
		return "an array"
	case reflect.Map, reflect.Struct:
		return "an object"
	}
	return "a string"
}

// notADecimal is the reason for rejecting a number that is not a ratelimit.Decimal.
const notADecimal = "must be a number, not negative, with at most six digits after the point"
