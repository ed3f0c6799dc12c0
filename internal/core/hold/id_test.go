package hold

import (
	"errors"
	"testing"
)

func TestIDs(t *testing.T) {
	id := NewID(1_700_000_000_000, 0xfedcba9876543210, 7)
	s := id.String()
	got, err := ParseID(s)
	if err != nil || got != id || id.Opened() != 1_700_000_000_000 || id.Run() != 0xfedcba9876543210 {
		t.Errorf("%s: %v, %v", s, got, err)
	}
	for _, bad := range []string{"", "x", s[:28], s + "0", s[:28] + "1", "U" + s[1:], "-" + s[1:], s[:5] + "\x00" + s[6:]} {
		if _, err := ParseID(bad); !errors.Is(err, ErrID) {
			t.Errorf("%q: %v", bad, err)
		}
	}
	if a, b := NewID(1, 9, 9).String(), NewID(2, 1, 1).String(); a >= b {
		t.Error("ids do not sort by time")
	}
}

func FuzzParseID(f *testing.F) {
	f.Add(NewID(1, 2, 3).String())
	f.Fuzz(func(t *testing.T, s string) {
		if id, err := ParseID(s); err == nil && id.String() != s {
			t.Fatalf("%q is %s", s, id)
		}
	})
}

func TestAMarkedIDKeepsItsTimeAndItsShape(t *testing.T) {
	plain := NewID(1_800_000_000_000, 7, 9)
	marked := plain
	marked[0] |= compactBit
	if want := "u" + plain.String()[1:]; marked.String() != want || marked.Opened() != plain.Opened() {
		t.Errorf("the ID is %s of %d, want %s of %d", marked, marked.Opened(), want, plain.Opened())
	}
	if again, err := ParseID(marked.String()); again != marked || err != nil {
		t.Errorf("it is read as %s, %v", again, err)
	}
	for text, want := range map[string]bool{
		marked.String(): true, marked.String() + "#cache-write": true, plain.String(): false, "g" + plain.String()[1:]: false, "user-1": false,
	} {
		if _, found := CutCompactID(text); found != want {
			t.Errorf("%q begins with a marked ID: %v", text, found)
		}
	}
}
