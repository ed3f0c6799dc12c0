package script

import (
	"bytes"
	"errors"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"
)

var errHost = errors.New("the host refuses")

// echo is a host whose commands reply with their argument as it is. STOP ends the script.
type echo struct{}

func (echo) Call(args [][]byte) ([]byte, error) {
	switch string(args[0]) {
	case "STOP":
		return nil, errHost
	case "INT":
		return []byte(":7\r\n"), nil
	case "FAIL":
		return []byte("-WRONG it failed\r\n"), nil
	case "LIST":
		return []byte("*3\r\n$1\r\na\r\n$-1\r\n+OK\r\n"), nil
	}
	text := bytes.Join(args[1:], []byte(","))
	return append(append(appendLine(nil, '$', int64(len(text))), text...), '\r', '\n'), nil
}

func evaluate(source string) (string, error) {
	s, err := Compile([]byte(source))
	if err != nil {
		return "", err
	}
	out, err := s.Run(Request{Host: echo{}, Keys: [][]byte{[]byte("k")}, Args: [][]byte{[]byte("5"), []byte("x")}}, nil)
	return strings.TrimSpace(strings.ReplaceAll(string(out), "\r\n", " ")), err
}

func TestResults(t *testing.T) {
	for source, want := range map[string]string{
		``:                                     "$-1",
		`return {KEYS[1], ARGV[1] + 1, #ARGV}`: "*3 $1 k :6 :2",
		`local n = 0 for i = '1', ARGV[1], '2' do n = n + i end return n`:                    ":9",
		`return {'010' + 0, -'010', 2 * '1e2', '7' % -3}`:                                    "*4 :10 :-10 :200 :-2",
		"#!lua flags=allow-oom\nreturn 1":                                                    ":1",
		`return {1.9, true, false, nil, 5}`:                                                  "*3 :1 :1 $-1",
		`local redis = {call = string.lower} return redis.call('INT')`:                       "$3 int",
		`return redis.call('LIST')`:                                                          "*3 $1 a $-1 +OK",
		`return redis.pcall('FAIL')`:                                                         "-WRONG it failed",
		`return redis.error_reply('a\r\n+b')`:                                                "-ERR a  +b",
		`return redis.call('ECHO', 0.1, 2^53)`:                                               "$36 0.10000000000000001,9007199254740992",
		`return (1/3) .. ':' .. 1e15`:                                                        "$22 0.33333333333333:1e+15",
		`return {pcall(redis.call, 'FAIL')}`:                                                 "*2 $-1 $15 WRONG it failed",
		`return ('%5.1f|%03d|%s%%'):format(1.26, 7, 'a')`:                                    "$12   1.3|007|a%",
		`local a, b = 1, 2; a, b = b, a; return {a, b}`:                                      "*2 :2 :1",
		`local t, i = {}, 1; t[i], i = 'a', 2; t[i] = 'b'; return table.concat(t, '-')`:      "$3 a-b",
		`local function f(n) if n < 2 then return 1 end return n * f(n - 1) end return f(5)`: ":120",
		`local n = 0; local function f() n = n + 1 end; pcall(error, 'x'); f(); return n`:    ":1",
		`local function two() return 'a', 'b' end; return {two() .. two(), two()}`:           "*3 $2 aa $1 a $1 b",
		`local function f(...) return select('#', ...) end; return f(unpack(ARGV))`:          ":2",
		`local t = {}; for i = 1, 40 do t[#t + 1] = i end; return #t`:                        ":40",
		`return {tonumber('1e3'), tonumber(' 010 '), tonumber('x') == nil}`:                  "*3 :1000 :10 :1",
	} {
		if got, err := evaluate(source); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", source, got, err, want)
		}
	}
}

func TestErrors(t *testing.T) {
	for source, want := range map[string]string{
		`return +`:                                  "does not compile",
		`x = 1`:                                     "line 1 sets a global variable",
		`function f() end`:                          "sets a global variable",
		`redis.call('FAIL')`:                        "WRONG it failed",
		`redis.call('ECHO', {})`:                    "must be strings or numbers",
		`pcall(redis.call, 'STOP'); return 1`:       errHost.Error(),
		"\nerror('mine')":                           "ERR user_script:2: mine",
		`local t = {}; t[1] = t; return t`:          "contains itself",
		`local function f() return 1 + f() end f()`: "stack overflow",
		`return string.format('%999999999d', 1)`:    "invalid option",
		`return ('a'):match('a')`:                   "string.match does not exist",
		"return " + strings.Repeat("1+", 300) + "1": "levels of syntax",
		strings.Repeat(" ", MaxSourceBytes+1):       "may have 16384",
	} {
		if got, err := evaluate(source); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: got %q, %v; want %s", source, got, err, want)
		}
	}
}

func TestAScriptReachesNothingOutsideItsRun(t *testing.T) {
	for name := range strings.FieldsSeq(`io os debug package require module load loadstring loadfile dofile print collectgarbage coroutine
		channel _G getfenv setfenv getmetatable setmetatable rawset newproxy string.dump string.__index math.randomseed`) {
		if _, err := evaluate("return " + name); err == nil || !strings.Contains(err.Error(), name+" does not exist") {
			t.Errorf("%s: got %v", name, err)
		}
	}
	for _, change := range []string{`redis.call = 1`, `string.len = 1`, `function math.abs() end`, `table.insert(math, 1)`, `('').len = 1`} {
		if got, err := evaluate("return (pcall(function() " + change + " end))"); got != "$-1" {
			t.Errorf("%s: got %s, %v", change, got, err)
		}
	}
}

func TestTheBudgetStopsAScript(t *testing.T) {
	const big = `local s = ('x'):rep(500000) `
	for _, source := range []string{
		`while true do end`,
		`while true do pcall(function() while true do end end) end`,
		`local function f() return f() end f()`,
		`while true do redis.call('INT') end`,
		`local s = 'x' while true do s = s .. s end`,
		`return ('x'):rep(1e12)`,
		`local t = {} t[6e7] = 1`,
		`local t, u = {}, {} t.a, u[6e7] = 1, 1`,
		`return {[6e7] = 1}`,
		`table.insert({}, 6e7, 1)`,
		`local t while true do t = {next = t} end`,
		`local t = {} for i = 1, 1e9 do t[i + 0.5] = i end`,
		`local f while true do local g = f f = function() return g end end`,
		`local t = {} t[5000] = 1 local all = {} while true do all[#all + 1] = {unpack(t, 1, 5000)} end`,
		`local t = {} t[100000] = 1 t[100000] = nil while true do local n = #t end`,
		`local t = {1} for i = 1, 60 do t = {t, t} end return t`,
		big + `local t = {} while true do t[#t + 1] = s:upper() end`,
		big + `local t = {} while true do local _, e = pcall(error, s) t[#t + 1] = e end`,
		big + `local t = {} for i = 1, 1000 do t[i] = s end return t`,
		big + `local t = {} for i = 1, 1000 do t[i] = s end return #table.concat(t)`,
		big + `local t = {} for i = 1, 1000 do t[i] = s end redis.call('INT', unpack(t))`,
		big + `local t = {} for i = 1, 1000 do t[i] = s end return #(('%s'):rep(1000)):format(unpack(t))`,
		big + `local u = s .. 'y' while s < u do end`,
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := evaluate(source)
		runtime.ReadMemStats(&after)
		if !errors.Is(err, ErrSteps) && !errors.Is(err, ErrMemory) {
			t.Errorf("%s: got %v", source, err)
		}
		// Slices and buffers that grow leave garbage of a few times their size.
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 8*MaxBytes {
			t.Errorf("%s: allocated %d MiB", source, allocated>>20)
		}
	}
}

func TestAScriptStopsAtTheDeadlineOfItsTransaction(t *testing.T) {
	s, err := Compile([]byte(`local s = ('x'):rep(100000) for i = 1, 20 do local n = s < s end`))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Run(Request{Host: echo{}, Deadline: time.Now().Add(-time.Second)}, nil); !errors.Is(err, ErrSteps) {
		t.Errorf("got %v", err)
	}
}

func TestBytesCoversTheMemoryOfAScript(t *testing.T) {
	for _, source := range []string{
		`return redis.call('INCR', 'one')`,
		strings.Repeat(`do local function f() end end `, 500),
		strings.Repeat(`do local t = {a = 1} t.b = t.a .. 'x' end `, 300),
	} {
		var before, after runtime.MemStats
		kept := make([]*Script, 20)
		runtime.GC()
		runtime.GC() // empties the pool of machines
		runtime.ReadMemStats(&before)
		for i := range kept {
			var err error
			if kept[i], err = Compile([]byte(source)); err != nil {
				t.Fatal(err)
			}
		}
		runtime.GC()
		runtime.ReadMemStats(&after)
		if used := (int(after.HeapAlloc) - int(before.HeapAlloc)) / len(kept); used > kept[0].Bytes() {
			t.Errorf("%.40s takes %d bytes, and counts as %d", source, used, kept[0].Bytes())
		}
		runtime.KeepAlive(kept)
	}
}

func TestOutline(t *testing.T) {
	for source, want := range map[string]Outline{
		`if redis.call('get', KEYS[1]) then redis.pcall("Set", 'a', tostring(1), 'nx') end -- as in redis`: {
			Calls: []Call{{Words: []string{"GET", ""}}, {Words: []string{"SET", "A", "", "NX"}, Protected: true}},
		},
		`redis.log(redis.LOG_DEBUG, redis.call('del', unpack(KEYS)))`: {Calls: []Call{{Words: []string{"DEL", ""}, Open: true}}},

		`redis.call(ARGV[1], 'a')`:            {Indirect: true, Words: []string{"A"}},
		`pcall(redis.call, 'incr')`:           {Indirect: true, Words: []string{"INCR"}},
		`local r = redis; r.call(ARGV[1])`:    {Indirect: true, Words: []string{"CALL"}},
		`redis[ARGV[1]](ARGV[2], unpack({}))`: {Indirect: true},
	} {
		s, err := Compile([]byte(source))
		if err != nil {
			t.Fatal(err)
		}
		if got := *s.Outline(); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", source, got, want)
		}
	}
}

// No script crashes the node, or changes what the next one sees.
func FuzzScript(f *testing.F) {
	for _, seed := range []string{
		`return redis.call('ECHO', KEYS[1] .. 1)`, `local t = {[2] = 1, a = {}} t[3], t.b = pcall(error) return t`,
		`for k, v in pairs(ARGV) do KEYS[k] = ('%5s'):format(v) end`, `local function f(...) return ... end repeat until f(1)`,
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, source string) {
		_, _ = evaluate(source)
		if got, err := evaluate(`return {#KEYS, redis.call('INT'), ('a'):len()}`); got != "*3 :1 :7 :1" {
			t.Errorf("after %q: got %s, %v", source, got, err)
		}
	})
}

func BenchmarkRun(b *testing.B) {
	s, err := Compile([]byte(`local n = redis.call('INT', KEYS[1], 1) if n == 1 then redis.call('INT', KEYS[1], ARGV[1]) end return {n, redis.call('INT', KEYS[1])}`))
	if err != nil {
		b.Fatal(err)
	}
	q := Request{Host: echo{}, Keys: [][]byte{[]byte("user:1")}, Args: [][]byte{[]byte("60")}}
	var out []byte
	b.ReportAllocs()
	for b.Loop() {
		if out, err = s.Run(q, out[:0]); err != nil || len(out) != 12 {
			b.Fatalf("%q, %v", out, err)
		}
	}
}
