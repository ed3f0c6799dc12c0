package script

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

const (
	// MaxSourceBytes bounds a script. The time to compile one grows with the square of its constants.
	MaxSourceBytes = 16 << 10
	// maxDepth and maxUpvalues are the bounds of Lua 5.1.
	maxDepth    = 200
	maxUpvalues = 60
	chunkName   = "user_script"
)

// The names of the functions that rewritten scripts call. No script can spell them.
const (
	callConcat  = "(concat)"
	callGrow    = "(grow)"
	callIndex   = "(index)"
	callCreated = "(created)"
	callCommand = "(call)"
	callBound   = "(bound)"
)

// Script is a compiled script.
type Script struct {
	proto    *lua.FunctionProto
	outline  Outline
	readOnly bool
	bytes    int
}

// ReadOnly reports whether the first line of the script has the flag no-writes.
func (s *Script) ReadOnly() bool { return s.readOnly }

// Bytes returns about what the compiled script takes in memory.
func (s *Script) Bytes() int { return s.bytes }

// Outline returns what the text of the script says about its commands.
func (s *Script) Outline() *Outline { return &s.outline }

// Compile checks and compiles a script.
func Compile(source []byte) (*Script, error) {
	if len(source) > MaxSourceBytes {
		return nil, fmt.Errorf("the script has %d bytes, and may have %d: shorten it", len(source), MaxSourceBytes)
	}
	s, err := compile(source)
	if err != nil {
		return nil, fmt.Errorf("the script does not compile: %.300s", strings.TrimSpace(err.Error()))
	}
	return s, nil
}

func compile(source []byte) (_ *Script, err error) {
	defer func() {
		if p := recover(); p != nil { // gopher-lua turns only the panics that it expects into errors
			err = fmt.Errorf("%v", p)
		}
	}()
	source, readOnly, err := cutShebang(source)
	if err != nil {
		return nil, err
	}
	chunk, err := parse.Parse(bytes.NewReader(source), chunkName)
	if err != nil {
		return nil, err
	}
	// Without a variable of that name, redis.call is always the same function, and one lookup finds it instead of three.
	r := rewriter{direct: bytes.Count(source, []byte("redis")) == bytes.Count(source, []byte("redis."))}
	chunk = r.block(chunk)
	if r.tooDeep {
		return nil, fmt.Errorf("it has more than %d levels of syntax", maxDepth)
	}
	proto, err := lua.Compile(chunk, chunkName)
	if err != nil {
		return nil, err
	}
	if !r.outline.Indirect {
		r.outline.Words = nil
	}
	return &Script{proto: proto, outline: r.outline, readOnly: readOnly, bytes: shrink(proto) + r.outline.bytes()}, confine(proto)
}

// cutShebang removes a first line such as #!lua flags=no-writes, and leaves its line break. The other flags of Redis concern states that
// a node does not have.
func cutShebang(source []byte) (rest []byte, readOnly bool, err error) {
	if !bytes.HasPrefix(source, []byte("#!")) {
		return source, false, nil
	}
	line, _, _ := bytes.Cut(source, []byte("\n"))
	words := strings.Fields(string(line))
	if words[0] != "#!lua" {
		return nil, false, errors.New("its first line names another engine than #!lua")
	}
	for _, word := range words[1:] {
		flags, found := strings.CutPrefix(word, "flags=")
		if !found {
			return nil, false, fmt.Errorf("its first line has the unknown option %s", word)
		}
		for flag := range strings.SplitSeq(flags, ",") {
			switch flag {
			case "no-writes":
				readOnly = true
			case "", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys":
			default:
				return nil, false, fmt.Errorf("its first line has the unknown flag %s", flag)
			}
		}
	}
	return source[len(line):], readOnly, nil
}

// shrink frees the spare capacity that the compiler leaves in each function, and returns about what remains in memory.
func shrink(p *lua.FunctionProto) (size int) {
	// A function has its description, and a list of string constants that gopher-lua does not export.
	const perFunction, perInstruction, perItem = 1024, 16, 96
	p.Code = exact(p.Code)
	p.Constants = exact(p.Constants)
	p.FunctionPrototypes = exact(p.FunctionPrototypes)
	p.DbgSourcePositions = exact(p.DbgSourcePositions)
	p.DbgLocals = exact(p.DbgLocals)
	p.DbgCalls = exact(p.DbgCalls)
	p.DbgUpvalues = exact(p.DbgUpvalues)
	size = perFunction + perInstruction*len(p.Code) + perItem*(len(p.Constants)+len(p.DbgLocals)+len(p.DbgCalls)+len(p.DbgUpvalues))
	for _, inner := range p.FunctionPrototypes {
		size += shrink(inner)
	}
	return size
}

// exact returns a copy that does not refer to the memory of a list, also if the list is empty.
func exact[T any](list []T) []T { return append([]T(nil), list...) }

// confine rejects functions that write global variables, which the next script would see. It also removes the table arg, which Lua 5.0
// created in each call of a function with variable arguments.
func confine(p *lua.FunctionProto) error {
	const opcodeShift = 26
	p.IsVarArg &^= lua.VarArgNeedsArg
	if p.NumUpvalues > maxUpvalues {
		return fmt.Errorf("the function in line %d uses more than %d outer variables", p.LineDefined, maxUpvalues)
	}
	for i, instruction := range p.Code {
		if int(instruction>>opcodeShift) == lua.OP_SETGLOBAL {
			return fmt.Errorf("line %d sets a global variable: declare it with local", p.DbgSourcePositions[i])
		}
	}
	var err error
	for _, inner := range p.FunctionPrototypes {
		err = errors.Join(err, confine(inner))
	}
	return err
}

// rewriter inserts the calls that pay for memory into a syntax tree.
type rewriter struct {
	depth   int
	tooDeep bool
	direct  bool // the script declares no variable named redis
	outline Outline
}

// enter begins a level of syntax, and reports whether it is allowed. The caller ends the level with leave in both cases.
func (r *rewriter) enter() bool {
	r.depth++
	r.tooDeep = r.tooDeep || r.depth > maxDepth
	return !r.tooDeep
}

func (r *rewriter) leave() { r.depth-- }

func (r *rewriter) block(list []ast.Stmt) []ast.Stmt {
	defer r.leave()
	if !r.enter() {
		return nil
	}
	out := make([]ast.Stmt, 0, len(list))
	for _, stmt := range list {
		if f := definedFunction(stmt); f != nil { // the compiler must still see the definition, or the function could not call itself
			f.Stmts = r.block(f.Stmts)
			out = append(out, at(stmt, &ast.FuncCallStmt{Expr: call(stmt, callCreated)}), stmt)
			continue
		}
		out = append(out, r.statement(stmt))
	}
	return out
}

// definedFunction returns the function of a statement that only defines one.
func definedFunction(stmt ast.Stmt) (f *ast.FunctionExpr) {
	switch s := stmt.(type) {
	case *ast.FuncDefStmt:
		f = s.Func
	case *ast.LocalAssignStmt:
		if len(s.Names) == 1 && len(s.Exprs) == 1 {
			f, _ = s.Exprs[0].(*ast.FunctionExpr)
		}
	}
	return f
}

func (r *rewriter) statement(stmt ast.Stmt) ast.Stmt {
	switch s := stmt.(type) {
	case *ast.AssignStmt:
		r.expressions(s.Lhs)
		r.expressions(s.Rhs)
		return assignment(s)
	case *ast.LocalAssignStmt:
		r.expressions(s.Exprs)
	case *ast.FuncCallStmt:
		s.Expr = r.expression(s.Expr)
	case *ast.DoBlockStmt:
		s.Stmts = r.block(s.Stmts)
	case *ast.WhileStmt:
		s.Condition, s.Stmts = r.expression(s.Condition), r.block(s.Stmts)
	case *ast.RepeatStmt:
		s.Condition, s.Stmts = r.expression(s.Condition), r.block(s.Stmts)
	case *ast.IfStmt:
		s.Condition, s.Then, s.Else = r.expression(s.Condition), r.block(s.Then), r.block(s.Else)
	case *ast.NumberForStmt:
		s.Init, s.Limit, s.Step, s.Stmts = r.bound(s.Init), r.bound(s.Limit), r.bound(s.Step), r.block(s.Stmts)
	case *ast.GenericForStmt:
		r.expressions(s.Exprs)
		s.Stmts = r.block(s.Stmts)
	case *ast.ReturnStmt:
		r.expressions(s.Exprs)
	}
	return stmt
}

// assignment pays for the elements that an assignment adds to tables: t[1e7] = 1 allocates all elements before that one. It also
// evaluates all values before it assigns the first, as Lua requires.
//
//	t[k], x = a, b    becomes    do local o, i = t, k; local v, w = a, b; x = w; grow(o, i); o[i] = v end
func assignment(s *ast.AssignStmt) ast.Stmt {
	if _, variable := s.Lhs[0].(*ast.IdentExpr); variable && len(s.Lhs) == 1 {
		return s
	}
	name := func(text string) ast.Expr { return at(s, &ast.IdentExpr{Value: text}) }
	var before, after []ast.Stmt
	values := at(s, &ast.LocalAssignStmt{Exprs: s.Rhs})
	for i, target := range s.Lhs {
		n := strconv.Itoa(i)
		object := "(object)" + n
		key := "(key)" + n
		value := "(value)" + n
		values.Names = append(values.Names, value)
		after = append(after, at(s, &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{name(value)}}))
		if field, ok := target.(*ast.AttrGetExpr); ok {
			before = append(before, at(s, &ast.LocalAssignStmt{Names: []string{object, key}, Exprs: []ast.Expr{field.Object, field.Key}}))
			field.Object, field.Key = name(object), name(key)
			after = append(after, at(s, &ast.FuncCallStmt{Expr: call(s, callGrow, name(object), name(key))}))
		}
	}
	slices.Reverse(after)
	return at(s, &ast.DoBlockStmt{Stmts: slices.Concat(before, []ast.Stmt{values}, after)})
}

// bound rewrites a bound or the step of a loop, which may be absent.
func (r *rewriter) bound(expr ast.Expr) ast.Expr {
	if _, number := expr.(*ast.NumberExpr); number || expr == nil {
		return expr
	}
	return call(expr, callBound, r.expression(expr))
}

func (r *rewriter) expressions(list []ast.Expr) {
	for i := range list {
		list[i] = r.expression(list[i])
	}
}

func (r *rewriter) expression(expr ast.Expr) ast.Expr {
	defer r.leave()
	if !r.enter() {
		return expr
	}
	switch e := expr.(type) {
	case *ast.StringExpr:
		r.outline.noteWord(e)
	case *ast.IdentExpr:
		r.outline.Indirect = r.outline.Indirect || e.Value == "redis"
	case *ast.AttrGetExpr:
		if member := redisMember(e); member != "" {
			r.outline.Indirect = r.outline.Indirect || callsCommand(member)
			break
		}
		e.Object, e.Key = r.expression(e.Object), r.expression(e.Key)
	case *ast.FuncCallExpr:
		switch {
		case !r.outline.noteCall(e):
			e.Func, e.Receiver = r.expression(e.Func), r.expression(e.Receiver)
		case r.direct && redisMember(e.Func) == "call":
			e.Func = at(e, &ast.IdentExpr{Value: callCommand})
		}
		r.expressions(e.Args)
	case *ast.LogicalOpExpr:
		e.Lhs, e.Rhs = r.expression(e.Lhs), r.expression(e.Rhs)
	case *ast.RelationalOpExpr:
		e.Lhs, e.Rhs = r.expression(e.Lhs), r.expression(e.Rhs)
	case *ast.ArithmeticOpExpr:
		e.Lhs, e.Rhs = r.expression(e.Lhs), r.expression(e.Rhs)
	case *ast.UnaryMinusOpExpr:
		e.Expr = r.expression(e.Expr)
	case *ast.UnaryNotOpExpr:
		e.Expr = r.expression(e.Expr)
	case *ast.UnaryLenOpExpr:
		e.Expr = r.expression(e.Expr)
	case *ast.StringConcatOpExpr:
		return call(e, callConcat, r.expression(e.Lhs), r.expression(e.Rhs))
	case *ast.FunctionExpr:
		e.Stmts = r.block(e.Stmts)
		return call(e, callCreated, e)
	case *ast.TableExpr:
		for _, field := range e.Fields {
			if _, name := field.Key.(*ast.StringExpr); field.Key != nil && !name {
				field.Key = call(e, callIndex, r.expression(field.Key))
			}
			field.Value = r.expression(field.Value)
		}
		return call(e, callCreated, e)
	}
	return expr
}

// call returns the call of a global function with one result.
func call(where ast.PositionHolder, function string, args ...ast.Expr) ast.Expr {
	return at(where, &ast.FuncCallExpr{Func: at(where, &ast.IdentExpr{Value: function}), Args: args, AdjustRet: true})
}

// at gives a new node the line of another one, for error messages.
func at[T ast.PositionHolder](where ast.PositionHolder, node T) T {
	node.SetLine(where.Line())
	node.SetLastLine(where.LastLine())
	return node
}
