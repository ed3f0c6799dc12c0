package holdstream

import (
	"bytes"
	"reflect"
	"testing"
)

// Any name survives the line, and whatever a parser accepts is written as a line with the same meaning.
func FuzzLines(f *testing.F) {
	for _, seed := range []string{`7 open a%20b {"tokens":1}`, `7 201 {"id":"a b"}`, "8 204", "", "-1 open a {}", "1 end % {}", "18446744073709551616 204"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		named := Call{Number: 1, Operation: Open, Name: string(text), Body: []byte("{}")}
		sameCall(t, named)
		if bytes.ContainsRune(text, '\n') {
			return
		}
		if c, err := ParseCall(text); err == nil {
			sameCall(t, c)
		}
		if a, err := parseAnswer(text); err == nil {
			again, err := parseAnswer(oneLine(t, a.appendTo(nil)))
			if err != nil || again.Number != a.Number || again.Status != a.Status || !bytes.Equal(again.Body, a.Body) {
				t.Errorf("%+v became %+v, %v", a, again, err)
			}
		}
	})
}

func sameCall(t *testing.T, c Call) {
	t.Helper()
	again, err := ParseCall(oneLine(t, c.appendTo(nil)))
	if len(c.Body) == 0 {
		c.Body = again.Body[:0]
	}
	if err != nil || !reflect.DeepEqual(again, c) {
		t.Errorf("%+v became %+v, %v", c, again, err)
	}
}

func oneLine(t *testing.T, b []byte) []byte {
	t.Helper()
	if bytes.IndexByte(b, '\n') != len(b)-1 {
		t.Fatalf("%q is not one line", b)
	}
	return b[:len(b)-1]
}

func TestFormat(t *testing.T) {
	call := Call{Number: 7, Operation: Open, Name: "a b/c", Body: []byte(`{"tokens":1}`)}
	got := (&Answer{Number: 8, Status: 204}).appendTo((&Answer{Number: 7, Status: 201, Body: []byte("{}")}).appendTo(call.appendTo(nil)))
	if want := "7 open a%20b%2Fc {\"tokens\":1}\n7 201 {}\n8 204\n"; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
