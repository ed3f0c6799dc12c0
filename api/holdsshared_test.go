package api

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
)

const oneSharedCall = `{"path":"/v1/agents/a/reservations","key":"clawd-retry:1","body":{"tokens":1,"session":"}\""}}`

func TestInvalidSharedRequestsNameTheirFault(t *testing.T) {
	for body, want := range map[string]string{
		`{}`:                                  "calls is missing",
		`{"calls":[]}`:                        "calls is empty",
		`{"calls":{}}`:                        "calls must be an array",
		`{"calls":[{"path":"/"}]}`:            "without a path or without a body",
		`{"calls":[{"agent":"a"}]}`:           "agent",
		`{"calls":[{"path":"/","path":"/"}]}`: "twice",
		`{"calls":[` + oneSharedCall + `],"calls":[]}`:                     "twice",
		`{"calls":[` + oneSharedCall:                                       "ends too early",
		`{"calls":[` + strings.Repeat(oneSharedCall+",", 64) + `{}` + `]}`: "more than 64",
	} {
		if _, err := scanSharedCalls([]byte(body)); err == nil || !strings.Contains(strings.ReplaceAll(err.Error(), ":", ""), want) {
			t.Errorf("%.80s: the error is %v, want %q", body, err, want)
		}
	}
}

// What the scanner accepts, encoding/json reads alike. Only the body of a call may be invalid, which defers that call.
func FuzzScanSharedCalls(f *testing.F) {
	f.Add(`{"calls":[` + oneSharedCall + `]}`)
	f.Add(` { "calls" : [ {"body" : [1] , "path":"\/x","key":null} , ` + oneSharedCall + ` ] } `)
	f.Add(`{"calls":[{"path":"/","body":{]}]}`)
	f.Fuzz(func(t *testing.T, body string) {
		calls, err := scanSharedCalls([]byte(body))
		if err != nil || slices.ContainsFunc(calls, func(c wire.SharedCall) bool { return !json.Valid(c.Body) }) {
			return
		}
		var want wire.SharedRequest
		if err := json.Unmarshal([]byte(body), &want); err != nil || !reflect.DeepEqual(calls, want.Calls) {
			t.Errorf("%q was read as %+v, but encoding/json has %+v: %v", body, calls, want.Calls, err)
		}
	})
}
