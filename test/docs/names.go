package docs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// The pages for contributors name Go declarations and files in code spans: `commit.Tx`, `Registers.Put`, `api/admit.go`.
// A source index resolves them from the syntax alone, so that the check compiles nothing.

// source is an index of the repository's files, and of the names in its Go files.
type source struct {
	paths    map[string]bool            // files, directories, and the base names of files
	members  map[string]map[string]bool // by the name of a package or type: what it declares
	embedded map[string][]string        // by the name of a type: the types that it embeds or is an alias of
	foreign  map[string]bool            // "http.Server" and "Server", if the code uses that name of another module
	words    map[string]bool            // all identifiers, and the words of strings and of code in other languages
}

func newSource() *source {
	return &source{
		paths:    map[string]bool{},
		members:  map[string]map[string]bool{},
		embedded: map[string][]string{},
		foreign:  map[string]bool{},
		words:    map[string]bool{},
	}
}

// addPath records a file, given by its path from the root, and the directories above it.
func (s *source) addPath(file string) {
	s.paths[path.Base(file)] = true
	for p := file; p != "."; p = path.Dir(p) {
		s.paths[p] = true
	}
}

// addText records the words of a text, because a page cannot mark a name of JavaScript or Terraform as foreign to Go.
func (s *source) addText(text string) {
	for _, word := range strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		s.words[word] = true
	}
}

// addGo records the names in one Go file.
func (s *source) addGo(name, text string) error {
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	pkg := strings.TrimSuffix(file.Name.Name, "_test")
	for _, decl := range file.Decls {
		s.addDeclaration(pkg, decl)
	}
	foreignPackages := foreignImports(file)
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			s.words[n.Name] = true
		case *ast.BasicLit:
			s.addText(n.Value)
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && foreignPackages[x.Name] {
				s.foreign[x.Name+"."+n.Sel.Name] = true
				s.foreign[n.Sel.Name] = true
			}
		}
		return true
	})
	return nil
}

// foreignImports returns the names under which a file imports the packages of other modules.
func foreignImports(file *ast.File) map[string]bool {
	names := map[string]bool{}
	for _, spec := range file.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil || strings.HasPrefix(imported, "github.com/openclaw/clawd/") {
			continue
		}
		name := path.Base(majorVersion.ReplaceAllString(imported, ""))
		if spec.Name != nil {
			name = spec.Name.Name
		}
		names[name] = true
	}
	return names
}

func (s *source) addDeclaration(pkg string, decl ast.Decl) {
	switch decl := decl.(type) {
	case *ast.FuncDecl:
		owner := pkg
		if decl.Recv != nil {
			owner = typeName(decl.Recv.List[0].Type)
		}
		s.declare(owner, decl.Name.Name)
	case *ast.GenDecl:
		for _, spec := range decl.Specs {
			switch spec := spec.(type) {
			case *ast.ValueSpec:
				for _, name := range spec.Names {
					s.declare(pkg, name.Name)
				}
			case *ast.TypeSpec:
				s.declare(pkg, spec.Name.Name)
				s.addType(spec)
			}
		}
	}
}

func (s *source) addType(spec *ast.TypeSpec) {
	owner := spec.Name.Name
	var fields []*ast.Field
	switch t := spec.Type.(type) {
	case *ast.StructType:
		fields = t.Fields.List
	case *ast.InterfaceType:
		fields = t.Methods.List
	default:
		s.embedded[owner] = append(s.embedded[owner], typeName(t))
	}
	for _, field := range fields {
		if len(field.Names) == 0 {
			s.embedded[owner] = append(s.embedded[owner], typeName(field.Type))
		}
		for _, name := range field.Names {
			s.declare(owner, name.Name)
			if name.IsExported() { // Pages write `Registers.Put` for a method of the type of the field Registers.
				s.embedded[name.Name] = append(s.embedded[name.Name], typeName(field.Type))
			}
		}
	}
}

func (s *source) declare(owner, name string) {
	if s.members[owner] == nil {
		s.members[owner] = map[string]bool{}
	}
	s.members[owner][name] = true
}

// typeName returns the name of a type without its package, pointer and type arguments, or "" if it has no name.
func typeName(expr ast.Expr) string {
	switch t := expr.(type) {
	case *ast.Ident:
		return t.Name
	case *ast.SelectorExpr:
		return t.Sel.Name
	case *ast.StarExpr:
		return typeName(t.X)
	case *ast.IndexExpr:
		return typeName(t.X)
	case *ast.IndexListExpr:
		return typeName(t.X)
	}
	return ""
}

var (
	majorVersion = regexp.MustCompile(`/v[0-9]+$`)
	fenced       = regexp.MustCompile("(?s)```.*?```")
	codeSpan     = regexp.MustCompile("`([^`\n]+)`")
	pathSpan     = regexp.MustCompile(`^[\w.-]+(/[\w.-]+)+/?$|^\w+\.go$`)
	nameSpan     = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9]*(?:\.[A-Za-z][A-Za-z0-9]*)*)(?:\(.*\))?$`)
	// A word in one letter case cannot be told from a member of JSON, a command of Redis, or a placeholder.
	mixedCase = regexp.MustCompile(`[A-Z][a-z]|[a-z][A-Z]|[a-z]\.[A-Z]+$`)
)

// unresolved returns the code spans of a page that look like a Go name or a path of the repository, but are neither.
// checked is the number of spans that look like one.
func (s *source) unresolved(page string) (missing []string, checked int) {
	for _, m := range codeSpan.FindAllStringSubmatch(fenced.ReplaceAllString(page, ""), -1) {
		span := m[1]
		name := nameSpan.FindStringSubmatch(span)
		var found bool
		switch {
		case s.isPath(span):
			found = s.paths[strings.TrimSuffix(span, "/")]
		case name != nil && mixedCase.MatchString(name[1]):
			found = s.hasName(strings.Split(name[1], "."))
		default:
			continue
		}
		checked++
		if !found {
			missing = append(missing, span)
		}
	}
	return missing, checked
}

// isPath reports whether a span names a Go file, or begins with a directory at the root. Other paths, such as net/http,
// are not in the repository.
func (s *source) isPath(span string) bool {
	first, _, _ := strings.Cut(span, "/")
	return pathSpan.MatchString(span) && (strings.HasSuffix(span, ".go") || s.paths[first])
}

// hasName reports whether each part of a name such as bucket.CounterOwner.Obsolete declares the next part.
func (s *source) hasName(parts []string) bool {
	if len(parts) == 1 {
		return s.words[parts[0]] || s.words["Benchmark"+parts[0]] // -bench takes a name without its prefix
	}
	if s.foreign[parts[0]+"."+parts[1]] {
		return true
	}
	if s.foreign[parts[0]] && s.members[parts[0]] == nil {
		return s.words[parts[1]] // The index does not have the members of a foreign type.
	}
	for i := 1; i < len(parts); i++ {
		if !s.declares(parts[i-1], parts[i], map[string]bool{}) {
			return false
		}
	}
	return true
}

func (s *source) declares(owner, name string, seen map[string]bool) bool {
	if s.members[owner][name] {
		return true
	}
	seen[owner] = true
	for _, inner := range s.embedded[owner] {
		if !seen[inner] && s.declares(inner, name, seen) {
			return true
		}
	}
	return false
}
