package document

import (
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/format/literal"
)

// Decode converts a value to the type that into points to, by its JSON tags.
func (f *File) Decode(v *Value, into any) error {
	if failed := decode(v, reflect.ValueOf(into).Elem(), ""); failed != nil {
		failed.File = f.Name
		return failed
	}
	return nil
}

var (
	jsonDecoder = reflect.TypeFor[json.Unmarshaler]()
	textDecoder = reflect.TypeFor[encoding.TextUnmarshaler]()
)

func decode(v *Value, to reflect.Value, field string) *Error {
	if v.Kind == Null {
		if v.Text == "" {
			return fault(v, field, "has no value; leave the field out for the default")
		}
		return nil // like encoding/json, null leaves the field as it is
	}
	for to.Kind() == reflect.Pointer {
		if to.IsNil() {
			to.Set(reflect.New(to.Type().Elem()))
		}
		to = to.Elem()
	}
	switch {
	case to.Addr().Type().Implements(jsonDecoder):
		return decodeOwn(v, to.Addr().Interface().(json.Unmarshaler), field)
	case to.Addr().Type().Implements(textDecoder) && v.Kind == Scalar:
		if err := to.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(v.Text)); err != nil {
			return fault(v, field, "is invalid: %s", err)
		}
		return nil
	}
	switch to.Kind() {
	case reflect.Struct:
		return decodeStruct(v, to, field)
	case reflect.Map:
		return decodeMap(v, to, field)
	case reflect.Slice:
		return decodeList(v, to, field)
	}
	if v.Kind != Scalar {
		return fault(v, field, "must be %s, not %s", kindText(to.Kind()), kindOf(v))
	}
	return decodeScalar(v, to, field)
}

func decodeScalar(v *Value, to reflect.Value, field string) *Error {
	var err error
	switch to.Kind() {
	case reflect.String:
		to.SetString(v.Text)
		if to.Type() != reflect.TypeFor[string]() { // a type of its own has a set of keywords
			to.SetString(strings.ToLower(strings.TrimSpace(v.Text)))
		}
	case reflect.Bool:
		var b bool
		b, err = literal.Bool(v.Text)
		to.SetBool(b)
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		var n int64
		if n, err = literal.Whole(v.Text); err == nil && to.OverflowInt(n) {
			return fault(v, field, "is out of range")
		}
		to.SetInt(n)
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		var n int64
		if n, err = literal.Whole(v.Text); err == nil && (n < 0 || to.OverflowUint(uint64(n))) {
			return fault(v, field, "is out of range")
		}
		to.SetUint(uint64(n))
	case reflect.Float32, reflect.Float64:
		var text string
		if text, err = literal.Number(v.Text); err == nil {
			var x float64
			x, err = strconv.ParseFloat(text, 64)
			to.SetFloat(x)
		}
	default:
		return fault(v, field, "cannot be read from a file")
	}
	if err != nil {
		return fault(v, field, "is %q: %s", v.Text, err)
	}
	return nil
}

func decodeStruct(v *Value, to reflect.Value, field string) *Error {
	if v.Kind != Map {
		return fault(v, field, "must be an object, not %s", kindOf(v))
	}
	fields := fieldsOf(to.Type())
	for i := 0; i < len(v.Items); i += 2 {
		name, member := &v.Items[i], &v.Items[i+1]
		index, known := fields[name.Text]
		path := inside(field, name.Text)
		if !known {
			return fault(name, path, "is not a known field%s", Suggest(name.Text, maps.Keys(fields)))
		}
		if failed := decode(member, to.FieldByIndex(index), path); failed != nil {
			return failed
		}
	}
	return nil
}

func decodeMap(v *Value, to reflect.Value, field string) *Error {
	if v.Kind != Map {
		return fault(v, field, "must be an object, not %s", kindOf(v))
	}
	to.Set(reflect.MakeMapWithSize(to.Type(), len(v.Items)/2))
	for name, member := range v.Members {
		element := reflect.New(to.Type().Elem()).Elem()
		if failed := decode(member, element, inside(field, name)); failed != nil {
			return failed
		}
		to.SetMapIndex(reflect.ValueOf(name).Convert(to.Type().Key()), element)
	}
	return nil
}

func decodeList(v *Value, to reflect.Value, field string) *Error {
	if v.Kind != List {
		return fault(v, field, "must be a list, not %s", kindOf(v))
	}
	to.Set(reflect.MakeSlice(to.Type(), len(v.Items), len(v.Items)))
	for i := range v.Items {
		if failed := decode(&v.Items[i], to.Index(i), field+"["+strconv.Itoa(i)+"]"); failed != nil {
			return failed
		}
	}
	return nil
}

// decodeOwn calls the decoder of a type, with the first JSON form of the value that it accepts.
func decodeOwn(v *Value, to json.Unmarshaler, field string) *Error {
	var first error
	for _, form := range forms(v, field) {
		err := to.UnmarshalJSON([]byte(form))
		if err == nil {
			return nil
		}
		if first == nil {
			first = err
		}
	}
	if v.Kind != Scalar {
		return fault(v, field, "is invalid: %s", plain(first))
	}
	if _, err := literal.Number(v.Text); err != nil && isDecimal(to) {
		return fault(v, field, "is %q: %s", v.Text, err)
	}
	return fault(v, field, "is %q: %s", v.Text, plain(first))
}

// isDecimal reports whether a decoder, which is a pointer, reads decimal numbers. It tries a new value of the same type.
func isDecimal(decoder json.Unmarshaler) bool {
	return json.Unmarshal([]byte("2.5"), reflect.New(reflect.TypeOf(decoder).Elem()).Interface()) == nil
}

// forms returns the JSON forms of a value, the most probable one first.
func forms(v *Value, field string) []string {
	if v.Kind != Scalar {
		return []string{string(appendJSON(nil, v))}
	}
	text := string(appendString(nil, v.Text))
	number, err := literal.Number(v.Text)
	switch {
	case err == nil && v.Quoted:
		return []string{text, number}
	case err == nil:
		return []string{number, text}
	}
	list := []string{text}
	if t, err := literal.Instant(v.Text); err == nil {
		list = append(list, t.UTC().Format(`"`+time.RFC3339Nano+`"`))
	}
	if d, err := literal.Interval(v.Text); err == nil && strings.HasSuffix(field, "_seconds") {
		list = append([]string{literal.Seconds(d)}, list...)
	}
	return list
}

// appendJSON appends the JSON form of a value, in which a scalar has the type that its notation
// suggests.
func appendJSON(b []byte, v *Value) []byte {
	switch v.Kind {
	case Null:
		return append(b, "null"...)
	case List:
		b = append(b, '[')
		for i := range v.Items {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendJSON(b, &v.Items[i])
		}
		return append(b, ']')
	case Map:
		b = append(b, '{')
		for i := 0; i < len(v.Items); i += 2 {
			if i > 0 {
				b = append(b, ',')
			}
			b = append(appendString(b, v.Items[i].Text), ':')
			b = appendJSON(b, &v.Items[i+1])
		}
		return append(b, '}')
	}
	if !v.Quoted {
		if number, err := literal.Number(v.Text); err == nil {
			return append(b, number...)
		}
		if v.Text == "true" || v.Text == "false" {
			return append(b, v.Text...)
		}
	}
	return appendString(b, v.Text)
}

func appendString(b []byte, s string) []byte {
	quoted, _ := json.Marshal(s) // a string always has a JSON form
	return append(b, quoted...)
}

// errorKind matches the kind at the beginning of an error: "invalid policy: ".
var errorKind = regexp.MustCompile(`^(json|invalid [a-z]+): `)

// plain removes the kind and the names of Go types from an error of a decoder.
func plain(err error) string {
	text := errorKind.ReplaceAllString(err.Error(), "")
	if i := strings.LastIndex(text, `" `); i >= 0 { // the value, which the caller has quoted
		text = text[i+2:]
	}
	return text
}

func fault(v *Value, field, format string, args ...any) *Error {
	return &Error{Line: int(v.Line), Field: field, Reason: fmt.Sprintf(format, args...)}
}

func inside(field, name string) string {
	if field == "" {
		return name
	}
	return field + "." + name
}

func kindOf(v *Value) string {
	return map[Kind]string{Null: "nothing", Scalar: "a single value", List: "a list", Map: "an object"}[v.Kind]
}

func kindText(k reflect.Kind) string {
	switch k {
	case reflect.String:
		return "text"
	case reflect.Bool:
		return "true or false"
	}
	return "a number"
}

// fieldCache has the fields of each decoded struct by their JSON names.
var fieldCache sync.Map

func fieldsOf(t reflect.Type) map[string][]int {
	if known, ok := fieldCache.Load(t); ok {
		return known.(map[string][]int)
	}
	fields := make(map[string][]int)
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case !f.IsExported(), name == "-", f.Anonymous && name == "":
			continue // VisibleFields lists the fields of an embedded struct, too
		case name == "":
			name = f.Name
		}
		fields[name] = f.Index
	}
	fieldCache.Store(t, fields)
	return fields
}
