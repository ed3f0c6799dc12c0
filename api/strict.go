package api

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/openclaw/clawd/internal/format/jsonlex"
	"github.com/openclaw/clawd/ratelimit"
)

// All routes have the same rules for JSON, which are stricter than those of encoding/json: member names are case-sensitive
// and unique, and strings contain no half of a surrogate pair, which would become another character. As in JSON Schema, 5.0
// is a whole number.

// strict checks valid JSON before it is decoded into a value of type t. It returns the JSON with whole numbers in the form
// that encoding/json accepts.
func strict(data []byte, t reflect.Type) ([]byte, error) {
	w := walker{data: data}
	if err := w.value(t); err != nil {
		return nil, err
	}
	if w.out == nil {
		return data, nil
	}
	return append(w.out, data[w.copied:]...), nil
}

// walker traverses valid JSON. encoding/json bounds its depth.
type walker struct {
	data []byte
	i    int

	out    []byte // data with rewritten numbers, up to copied; nil = none was rewritten
	copied int

	judge bool // check that each value fits its type

	elements int // of all lists so far, see count
}

// count counts the next element of a list or of a map, which has as many before it as given. Three bytes of JSON can become a struct of
// several hundred bytes, so the size of a body does not bound the memory to decode it.
func (w *walker) count(before int) error {
	w.elements++
	switch {
	case before >= maxListElements:
		return Invalid("body", "has a list of more than %d elements", maxListElements)
	case w.elements > maxBodyElements:
		return Invalid("body", "has more than %d elements in its lists: divide it", maxBodyElements)
	}
	return nil
}

// misfit finds the value that encoding/json did not accept for type t, because its errors have no index for elements of
// arrays and no name for members with their own decoder. It returns nil if every value fits.
func misfit(data []byte, t reflect.Type) error {
	w := walker{data: data, judge: true}
	err := w.value(t)
	var field *FieldError
	if errors.As(err, &field) && field.Field == "" {
		return &FieldError{Field: "body", Reason: field.Reason, Kind: field.Kind}
	}
	return err
}

// fits returns an error without a field if a value does not fit its type. The elements of arrays and objects were checked before.
func fits(value []byte, t reflect.Type, own bool) error {
	switch kind := t.Kind(); {
	case own:
	case kind == reflect.Interface, value[0] == '{' && (kind == reflect.Struct || kind == reflect.Map),
		value[0] == '[' && (kind == reflect.Slice || kind == reflect.Array):
		return nil
	}
	err := json.Unmarshal(value, reflect.New(t).Interface())
	var mistyped *json.UnmarshalTypeError
	var field *FieldError
	switch {
	case err == nil, errors.As(err, &field):
		return err
	case errors.As(err, &mistyped):
		return Invalid("", "must be %s, not a JSON %s", typeText(mistyped.Type), mistyped.Value)
	case errors.Is(err, ratelimit.ErrInvalidDecimal):
		return Invalid("", notADecimal)
	case errors.Is(err, ratelimit.ErrInvalidQuantity):
		return Invalid("", `must be an amount of at most nine digits after the point, such as "0.0125"`)
	}
	if name, reason, ok := foreignField(err); ok {
		return Invalid(name, "%s", reason)
	}
	return Invalid("", "is not valid: %s", strings.TrimPrefix(err.Error(), "json: "))
}

var (
	unmarshaler     = reflect.TypeFor[json.Unmarshaler]()
	textUnmarshaler = reflect.TypeFor[encoding.TextUnmarshaler]()
)

// value traverses one value, which is decoded into type t; nil = unknown.
func (w *walker) value(t reflect.Type) error {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	own := t != nil && (reflect.PointerTo(t).Implements(unmarshaler) || reflect.PointerTo(t).Implements(textUnmarshaler))
	w.i = jsonlex.Space(w.data, w.i)
	start := w.i
	inner := t
	if own {
		inner = nil // the type has its own decoder
	}
	if err := w.content(inner); err != nil || !w.judge || t == nil {
		return err
	}
	return fits(w.data[start:w.i], t, own)
}

func (w *walker) content(t reflect.Type) error {
	switch w.data[w.i] {
	case '{':
		return w.object(t)
	case '[':
		return w.array(t)
	case '"':
		_, err := w.text()
		return err
	}
	start := w.i
	w.i = jsonlex.Value(w.data, start)
	if t != nil && t.Kind() >= reflect.Int && t.Kind() <= reflect.Uint64 {
		w.number(start)
	}
	return nil
}

// number rewrites a whole number with a decimal point or an exponent.
func (w *walker) number(start int) {
	text := w.data[start:w.i]
	if !bytes.ContainsAny(text, ".eE") {
		return
	}
	if n, ok := parseWhole(text); ok {
		w.out = strconv.AppendInt(append(w.out, w.data[w.copied:start]...), n, 10)
		w.copied = w.i
	}
}

func (w *walker) array(t reflect.Type) error {
	if t != nil && (t.Kind() == reflect.Slice || t.Kind() == reflect.Array) {
		t = t.Elem()
	} else {
		t = nil
	}
	w.i++
	isNumber := t != nil && t.Kind() >= reflect.Int && t.Kind() <= reflect.Float64
	for i := 0; w.more(); i++ {
		if !isNumber {
			if err := w.count(i); err != nil {
				return err
			}
		}
		if err := w.value(t); err != nil {
			return inside("["+strconv.Itoa(i)+"]", err)
		}
	}
	return nil
}

// maxPlainMembers of an object of an unknown type are taken for the fields of a struct, and further ones for the elements of a map.
const maxPlainMembers = 64

func (w *walker) object(t reflect.Type) error {
	var members map[string]reflect.Type
	if t != nil && t.Kind() == reflect.Struct {
		members = membersOf(t)
	}
	w.i++
	seen := make(map[string]struct{}, min(len(members), 16))
	for w.more() {
		text, err := w.text()
		if err != nil {
			return err
		}
		name := string(text)
		of, known := members[name]
		switch _, again := seen[name]; {
		case again:
			return twice(name)
		case members != nil && !known:
			return unknown("body", name, "field")
		case members == nil && t != nil && t.Kind() == reflect.Map:
			of = t.Elem()
		}
		if members == nil && (t != nil || len(seen) > maxPlainMembers) {
			if err := w.count(len(seen)); err != nil {
				return err
			}
		}
		seen[name] = struct{}{}
		w.i, _ = jsonlex.Take(w.data, w.i, ':')
		if err := w.value(of); err != nil {
			return inside(name, err)
		}
	}
	return nil
}

// more skips to the next element of an array or object, or behind its end.
func (w *walker) more() (more bool) {
	w.i, more = jsonlex.Next(w.data, w.i)
	return more
}

// text skips a string and returns its content.
func (w *walker) text() ([]byte, error) {
	start := w.i
	w.i = jsonlex.Value(w.data, start)
	content, err := jsonlex.Unquote(w.data[start:w.i])
	if err != nil {
		return nil, Invalid("body", "%s", err)
	}
	return content, nil
}

// inside prefixes the field of an error with its parent object or array.
func inside(holder string, err error) error {
	var field *FieldError
	if !errors.As(err, &field) || field.Field == "body" {
		return err
	}
	if field.Field != "" && field.Field[0] != '[' {
		holder += "."
	}
	return &FieldError{Field: holder + field.Field, Reason: field.Reason, Kind: field.Kind}
}

// memberTypes caches the member types of each decoded struct, by name.
var memberTypes sync.Map

func membersOf(t reflect.Type) map[string]reflect.Type {
	if known, ok := memberTypes.Load(t); ok {
		return known.(map[string]reflect.Type)
	}
	members := make(map[string]reflect.Type)
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case !f.IsExported(), name == "-", f.Anonymous && name == "":
			continue // VisibleFields lists the fields of an embedded struct, too
		case name == "":
			name = f.Name
		}
		members[name] = f.Type
	}
	memberTypes.Store(t, members)
	return members
}

// parseWhole parses a JSON number that is a whole number in any notation: 5, 5.0, 5e0.
func parseWhole(text []byte) (n int64, ok bool) {
	digits, exponent := text, 0
	if i := bytes.IndexAny(text, "eE"); i >= 0 {
		var err error
		if exponent, err = strconv.Atoi(string(text[i+1:])); err != nil {
			return 0, false // no field of the API needs such an exponent
		}
		digits = text[:i]
	}
	negative := digits[0] == '-'
	if negative {
		digits = digits[1:]
	}
	integer, fraction, _ := bytes.Cut(digits, []byte{'.'})
	fraction = bytes.TrimRight(fraction, "0")
	all := bytes.TrimLeft(slices.Concat(integer, fraction), "0")
	if len(all) == 0 {
		return 0, true
	}
	zeros := exponent - len(fraction)
	for ; zeros < 0 && all[len(all)-1] == '0'; zeros++ {
		all = all[:len(all)-1]
	}
	if zeros < 0 || zeros > 18 || len(all)+zeros > 18 {
		return 0, false
	}
	for _, c := range all {
		n = n*10 + int64(c-'0')
	}
	for range zeros {
		n *= 10
	}
	if negative {
		n = -n
	}
	return n, true
}
