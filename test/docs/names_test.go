//go:build system

package docs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// indexOfRepository leaves out this file, whose examples of wrong names would otherwise resolve.
func indexOfRepository(t *testing.T) *source {
	t.Helper()
	names, err := files(root)
	if err != nil {
		t.Fatal(err)
	}
	s := newSource()
	for _, name := range names {
		if _, err := os.Stat(filepath.Join(root, name)); errors.Is(err, fs.ErrNotExist) {
			continue // deleted, not yet committed
		}
		s.addPath(name)
		if name == "test/docs/names_test.go" {
			continue
		}
		switch filepath.Ext(name) {
		case ".go":
			if err := s.addGo(name, read(t, name)); err != nil {
				t.Fatal(err)
			}
		case ".js", ".ts", ".py", ".tf", ".yml", ".yaml":
			s.addText(read(t, name))
		}
	}
	return s
}

func TestEveryGoNameAndPathInTheInternalPagesExists(t *testing.T) {
	s := indexOfRepository(t)
	total := 0
	for _, name := range allMarkdown(t) {
		if !isInternal(name) {
			continue
		}
		missing, checked := s.unresolved(read(t, name))
		total += checked
		for _, span := range missing {
			t.Errorf("%s: the repository has no `%s`: correct the name, or remove its backticks if it is not Go", name, span)
		}
	}
	if total < 200 {
		t.Errorf("only %d names and paths were found: the pages are not read any more", total)
	}
}

func TestANameThatDoesNotExistIsFound(t *testing.T) {
	const code = `package shop

import "net/http"

type base struct{ ID int }

func (b *base) Close() {}

type Shelf[T any] struct {
	base
	server http.Server
}

func (s *Shelf[T]) Put() {}

type Store struct{ Goods *Shelf[int] }

func Open() {}
`
	s := newSource()
	s.addPath("shop/shelf.go")
	if err := s.addGo("shop/shelf.go", code); err != nil {
		t.Fatal(err)
	}
	valid := []string{
		"shop.Open", "shop.Open()", "shop.Shelf.Put", "Shelf.Close", "Goods.Put", "Open", "http.Server", "shop/shelf.go", "shelf.go", "shop/",
		"net/http", "warn_at", "WAIT", "store.next", "Retry-After", // These are not checked.
	}
	invalid := []string{
		"shop.Put", "shop.Store.Put", "Shelf.Open", "Goods.Increment", "TestGone", "mayDrop", "gone.Open", "http.Gone", "shop.ID",
		"shop/gone", "gone.go", "gone/shelf.go",
	}
	page := "`" + strings.Join(slices.Concat(valid, invalid), "`, `") + "`\n```\n`InABlock`\n```\n"
	if missing, _ := s.unresolved(page); !slices.Equal(missing, invalid) {
		t.Errorf("missing %q, want %q", missing, invalid)
	}
}
