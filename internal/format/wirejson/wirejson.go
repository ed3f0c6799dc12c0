// Package wirejson is the JSON codec of the REST API and of its Go clients. Stored records and peer messages do not use it, because
// nodes compare their bytes.
//
// It is encoding/json/v2 from its upstream module, so that programs on Go 1.26 can still import the client. It gives the tags of a
// struct the meaning that encoding/json gives them, because programs also pass the types of package wire to that package.
package wirejson

import (
	"io"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	jsonv1 "github.com/go-json-experiment/json/v1"
)

var lenient = json.JoinOptions(
	jsonv1.DefaultOptionsV1(), jsonv1.ReportErrorsWithLegacySemantics(false),
	jsontext.EscapeForHTML(false), // keeps <, > and & in names readable
)

// Marshal returns the JSON of v.
func Marshal(v any) ([]byte, error) { return json.Marshal(v, lenient) }

// Write writes the JSON of v, without a line break.
func Write(w io.Writer, v any) error { return json.MarshalWrite(w, v, lenient) }

// Unmarshal reads an answer. It ignores unknown members, because a newer node may send more.
func Unmarshal(data []byte, into any) error { return json.Unmarshal(data, into, lenient) }
