package archtest

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

const maximumsPage = "docs/reference/maximums.md"

// servingDirs have the code that answers callers.
var servingDirs = []string{
	"api", "node", "sidecar", "ratelimit", "rating", "internal/access", "internal/core", "internal/feature", "internal/service",
	"internal/protocol", "internal/net/listener", "internal/net/holdstream",
}

// unlistedMaximums occur in errors, but need no row of their own.
var unlistedMaximums = map[string]string{
	"api.maxLatencySum":                        "the range of a field",
	"api.maxOnceAnswer":                        "the same as claim.MaxAnswer",
	"ratelimit.MaxTokens":                      "the same as api.MaxTokens",
	"rating.MaxPrice":                          "the range of a field",
	"internal/core/control.maxTopUps":          "the range of a field",
	"internal/core/bucket.maxBalances":         "about the handover of a node",
	"internal/protocol/envoy/config.maxRules":  "about files that a command converts",
	"rating.MaxAmount":                         "the range of a field",
	"rating.maxMoneyText":                      "the range of a field",
	"rating.MaxRuns":                           "the range of a field",
	"ratelimit.MaxReached":                     "the range of a field",
	"rating.MaxToolUse":                        "the range of a field",
	"ratelimit.MaxWeight":                      "the range of a field",
	"ratelimit.maxMicro":                       "the same as api.MaxTokens",
	"ratelimit.maxDecimalText":                 "the range of a field",
	"ratelimit.maxMatchLen":                    "the same as api.MaxNameBytes",
	"ratelimit.maxNamedPool":                   "the same as api.MaxNameBytes",
	"ratelimit.maxAliasLen":                    "about files that a command converts",
	"ratelimit.maxReplaces":                    "about files that a command converts",
	"internal/core/antientropy.MaxFrame":       "between nodes",
	"internal/core/antientropy.MaxPageEntries": "between nodes",
	"sidecar.maxOutput":                        "the range of a setting",
}

var (
	maximumRow  = regexp.MustCompile(`(?m)^\|.*\| ([\d,]+) ?(\w*) <!-- (\S+) --> \| (.*) \|$`)
	quotedText  = regexp.MustCompile("`([^`]+)`")
	maximumName = regexp.MustCompile(`^[mM]ax[A-Z]`)
	errorMaker  = regexp.MustCompile(`^(Errorf|Invalid|fieldError|tooLarge)$`)
	unitValues  = map[string]int64{
		"": 1, "B": 1, "KiB": 1 << 10, "MiB": 1 << 20, "ms": int64(time.Millisecond), "s": int64(time.Second), "min": int64(time.Minute),
		"h": int64(time.Hour),
	}
	timeUnits = map[string]string{"time.Millisecond": "ms", "time.Second": "s", "time.Minute": "min", "time.Hour": "h"}
)

func TestThePageOfMaximumsHasTheValuesAndErrorsOfTheCode(t *testing.T) {
	page, err := os.ReadFile("../../" + maximumsPage)
	if err != nil {
		t.Fatal(err)
	}
	code := readServingCode(t)
	listed := make(map[string]bool)
	for _, row := range maximumRow.FindAllStringSubmatch(string(page), -1) {
		number, unit, name, beyond := row[1], row[2], row[3], row[4]
		listed[name] = true
		n, _ := strconv.ParseInt(strings.ReplaceAll(number, ",", ""), 10, 64)
		if value := code.valueOf(name); value.Kind() == constant.Unknown {
			t.Errorf("%s names %s, which is no constant", maximumsPage, name)
		} else if constant.Compare(value, token.NEQ, constant.MakeInt64(n*unitValues[unit])) {
			t.Errorf("%s has %s %s for %s, which is %v", maximumsPage, number, unit, name, value)
		}
		for _, quoted := range quotedText.FindAllStringSubmatch(beyond, -1) {
			if !slices.ContainsFunc(code.texts, func(text string) bool { return strings.Contains(text, quoted[1]) }) {
				t.Errorf("%s has the error %q for %s, which the code does not have", maximumsPage, quoted[1], name)
			}
		}
	}
	if rows := strings.Count(string(page), "<!--"); rows == 0 || rows != len(maximumRow.FindAll(page, -1)) {
		t.Errorf("some of the %d rows of %s have another form than the others", rows, maximumsPage)
	}
	for name := range code.inErrors {
		if _, isConstant := code.constants[name]; isConstant && !listed[name] && unlistedMaximums[name] == "" {
			t.Errorf("an error names the maximum %s: give it a row in %s", name, maximumsPage)
		}
	}
}

// servingCode is what the test needs of the source. Names have the form directory.name.
type servingCode struct {
	constants map[string]definition
	inErrors  map[string]bool // the names of maximums that are arguments of errors
	texts     []string        // all string literals
}

type definition struct {
	value ast.Expr
	in    *sourceFile
}

type sourceFile struct {
	dir     string
	imports map[string]string // directories by the names of their packages
}

// nameOf returns the name that an expression refers to, or "".
func (f *sourceFile) nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return f.dir + "." + e.Name
	case *ast.SelectorExpr:
		if pkg, ok := e.X.(*ast.Ident); ok {
			return f.imports[pkg.Name] + "." + e.Sel.Name
		}
	}
	return ""
}

func readServingCode(t *testing.T) *servingCode {
	t.Helper()
	code := &servingCode{constants: make(map[string]definition), inErrors: make(map[string]bool)}
	for _, dir := range servingDirs {
		err := fs.WalkDir(os.DirFS("../.."), dir, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join("../..", name), nil, parser.SkipObjectResolution)
			if err == nil {
				code.add(path.Dir(name), file)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return code
}

func (c *servingCode) add(dir string, file *ast.File) {
	f := &sourceFile{dir: dir, imports: make(map[string]string)}
	for _, spec := range file.Imports {
		imported := strings.Trim(spec.Path.Value, `"`)
		f.imports[path.Base(imported)] = strings.TrimPrefix(imported, "github.com/openclaw/clawd/")
	}
	for _, decl := range file.Decls {
		if group, ok := decl.(*ast.GenDecl); ok && group.Tok == token.CONST {
			for _, spec := range group.Specs {
				spec := spec.(*ast.ValueSpec)
				for i, value := range spec.Values {
					c.constants[f.nameOf(spec.Names[i])] = definition{value, f}
				}
			}
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BasicLit:
			c.texts = append(c.texts, n.Value)
		case *ast.CallExpr:
			if errorMaker.MatchString(lastName(f.nameOf(n.Fun))) {
				c.addArguments(f, n)
			}
		}
		return true
	})
}

func lastName(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

func (c *servingCode) addArguments(f *sourceFile, call *ast.CallExpr) {
	ast.Inspect(call, func(n ast.Node) bool {
		e, _ := n.(ast.Expr)
		name := f.nameOf(e)
		if maximumName.MatchString(lastName(name)) {
			c.inErrors[name] = true
		}
		return name == ""
	})
}

func (c *servingCode) valueOf(name string) constant.Value {
	if unit, ok := timeUnits[name]; ok {
		return constant.MakeInt64(unitValues[unit])
	}
	d, ok := c.constants[name]
	if !ok {
		return constant.MakeUnknown()
	}
	return c.evaluate(d.in, d.value)
}

// evaluate computes a constant expression of integers.
func (c *servingCode) evaluate(f *sourceFile, e ast.Expr) constant.Value {
	switch e := e.(type) {
	case *ast.BasicLit:
		return constant.ToInt(constant.MakeFromLiteral(e.Value, e.Kind, 0))
	case *ast.ParenExpr:
		return c.evaluate(f, e.X)
	case *ast.BinaryExpr:
		x, y := c.evaluate(f, e.X), c.evaluate(f, e.Y)
		switch e.Op {
		case token.SHL:
			bits, _ := constant.Uint64Val(y)
			return constant.Shift(x, e.Op, uint(bits))
		case token.QUO:
			return constant.BinaryOp(x, token.QUO_ASSIGN, y) // the division of integers
		}
		return constant.BinaryOp(x, e.Op, y)
	}
	return c.valueOf(f.nameOf(e))
}
