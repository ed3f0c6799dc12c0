package main

import (
	"strings"
	"testing"
)

func TestATableAlignsWideCharacters(t *testing.T) {
	names := newTable("agent", "policy")
	names.add(text("顧客田中"), text("a"))
	names.add(text("customer"), text("b"))
	names.add(text("jose\u0301"), text("c"))
	var got strings.Builder
	const want = "AGENT     POLICY\n顧客田中  a\ncustomer  b\njose\u0301      c\n"
	if err := names.write(&got, false); err != nil || got.String() != want {
		t.Errorf("got\n%s%v", &got, err)
	}
}
