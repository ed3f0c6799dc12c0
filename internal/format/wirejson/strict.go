package wirejson

import (
	stdjson "encoding/json"
	"errors"
	"reflect"
	"strconv"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/openclaw/clawd/internal/format/decimal"
)

var (
	strict = json.JoinOptions(
		lenient, json.RejectUnknownMembers(true), json.MatchCaseInsensitiveNames(false),
		jsontext.AllowDuplicateNames(false), jsontext.AllowInvalidUTF8(false),
	)
	withAnyNotation = json.JoinOptions(strict, json.WithUnmarshalers(json.UnmarshalFromFunc(readNumber)))
)

// UnmarshalStrictly reads a request. Its member names are known, case-sensitive and unique. Its strings contain no half of a surrogate
// pair, which would become another character. As in JSON Schema, 5.0 is a whole number.
//
// An error is a *jsontext.SyntacticError or a *json.SemanticError.
func UnmarshalStrictly(data []byte, into any) error {
	err := json.Unmarshal(data, into, strict)
	if misfit, ok := errors.AsType[*json.SemanticError](err); ok && misfit.JSONKind == '0' {
		return json.Unmarshal(data, into, withAnyNotation) // The hook costs time for every value, and few requests need it.
	}
	return err
}

// readNumber reads the numbers that the library refuses: 5.0 as an integer, and any number as the Number of encoding/json.
func readNumber(d *jsontext.Decoder, into any) error {
	number, isNumber := into.(*stdjson.Number)
	if v := reflect.ValueOf(into).Elem(); d.PeekKind() != '0' || !isNumber && !isPlainInteger(v) {
		return errors.ErrUnsupported
	}
	text, err := d.ReadValue()
	if err != nil {
		return err
	}
	if isNumber {
		*number = stdjson.Number(text)
		return nil
	}
	if n, ok := decimal.ParseWhole(string(text)); ok {
		text = strconv.AppendInt(nil, n, 10)
	}
	return json.Unmarshal(text, into)
}

// isPlainInteger leaves out the integers that have their own notation, such as amounts of money.
func isPlainInteger(v reflect.Value) bool {
	_, hasNotation := v.Addr().Interface().(json.Unmarshaler)
	return !hasNotation && (v.CanInt() || v.CanUint())
}
