package script

import (
	"slices"
	"strings"

	"github.com/yuin/gopher-lua/ast"
)

// Call is a place in a script that calls redis.call or redis.pcall with the name of a command.
type Call struct {
	// Words are the name and the arguments in upper case. An argument is "" if it is computed or long.
	Words []string
	// Protected reports redis.pcall.
	Protected bool
	// Open reports that the last argument may expand to several, as unpack(ARGV) does.
	Open bool
}

// Outline is what the text of a script says about its commands.
type Outline struct {
	Calls []Call
	// Indirect reports that the script may also call commands that Calls lacks, because it computes
	// their names, or passes redis.call around.
	Indirect bool
	// Words are all short strings of an indirect script, in upper case.
	Words []string
}

// maxWordBytes is longer than the name of any command or option.
const maxWordBytes = 32

// bytes returns about what the outline takes in memory.
func (o *Outline) bytes() int {
	const perWord = 16 + maxWordBytes
	words := len(o.Words)
	for _, c := range o.Calls {
		words += 1 + len(c.Words)
	}
	return perWord * words
}

// wordOf returns a short string literal in upper case, or "".
func wordOf(expr ast.Expr) string {
	if text, ok := expr.(*ast.StringExpr); ok && len(text.Value) <= maxWordBytes {
		return strings.ToUpper(text.Value)
	}
	return ""
}

// redisMember returns the name after the dot in an expression such as redis.call, or "".
func redisMember(expr ast.Expr) string {
	field, ok := expr.(*ast.AttrGetExpr)
	if !ok {
		return ""
	}
	object, _ := field.Object.(*ast.IdentExpr)
	name, _ := field.Key.(*ast.StringExpr)
	if object == nil || name == nil || object.Value != "redis" {
		return ""
	}
	return name.Value
}

func callsCommand(member string) bool { return member == "call" || member == "pcall" }

// noteCall records a call such as redis.call('INCR', …), and reports false for any other call.
func (o *Outline) noteCall(e *ast.FuncCallExpr) bool {
	member := redisMember(e.Func)
	if !callsCommand(member) || len(e.Args) == 0 || wordOf(e.Args[0]) == "" {
		return false
	}
	c := Call{Protected: member == "pcall", Open: mayExpand(e.Args[len(e.Args)-1])}
	for _, arg := range e.Args {
		c.Words = append(c.Words, wordOf(arg))
	}
	o.Calls = append(o.Calls, c)
	return true
}

// mayExpand reports whether an expression may have several values. The functions of the libraries
// math and string that scripts use for arguments have one.
func mayExpand(expr ast.Expr) bool {
	switch e := expr.(type) {
	case *ast.Comma3Expr:
		return true
	case *ast.FuncCallExpr:
		name, plain := e.Func.(*ast.IdentExpr)
		return plain && name.Value != "tostring" && name.Value != "tonumber"
	}
	return false
}

func (o *Outline) noteWord(e *ast.StringExpr) {
	if word := wordOf(e); word != "" && !slices.Contains(o.Words, word) {
		o.Words = append(o.Words, word)
	}
}
