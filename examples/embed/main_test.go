package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
)

func Example() {
	dir, err := os.MkdirTemp("", "clawd-embed-")
	if err == nil {
		ctx := context.Background()
		err = errors.Join(run(ctx, dir), run(ctx, dir), os.RemoveAll(dir))
	}
	fmt.Println(err)
	// Output:
	// allowed: true
	// allowed: false
	// allowed: false
	// allowed: false
	// <nil>
}

func TestTheGuideShowsThisProgram(t *testing.T) {
	program, err := os.ReadFile("main.go")
	if err != nil {
		t.Fatal(err)
	}
	guide, err := os.ReadFile("../../docs/guide/embed.md")
	if err != nil || !bytes.Contains(guide, program) {
		t.Errorf("docs/guide/embed.md does not contain main.go (%v)", err)
	}
}
