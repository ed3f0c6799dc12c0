package resp

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/ratelimit"
)

func encode(args ...string) []byte {
	b := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(arg), arg)
	}
	return b
}

func TestParse(t *testing.T) {
	for _, c := range []struct {
		in   string
		want string // arguments with commas, "…" = incomplete, else a part of the error
	}{
		{"", "…"},
		{"*", "…"},
		{"*2\r", "…"},
		{"*2\r\n$4\r\nECHO\r\n$2\r\nhi\r\n", "ECHO,hi"},
		{"*2\r\n$4\r\nECHO\r\n$2\r\nhi\r", "…"},
		{"*1\r\n$0\r\n\r\n", ""},
		{"*0\r\n", ""},
		{"PING\r\n", "PING"},
		{"echo  hi\n", "echo,hi"},
		{"PING\r", "…"},
		{"\r\n", ""},
		{"NONSENSE\r\n", "expected '*', got 'N'"},
		{"GET / HTTP/1.1\r\n", "expected '*', got 'G'"},
		{"SET a \"b c\"\r\n", "cannot have quotes"},
		{"\x16\x03\x01", "binary data"},
		{"GET /" + strings.Repeat("x", maxInlineBytes), "too long"},
		{"POST / HTTP/1.1\r\n", "expected '*', got 'P'"},
		{"*-1\r\n", ""},
		{"*-1", "…"},
		{"*-2\r\n", "invalid length"},
		{"*\r\n", "invalid length"},
		{"*1\n", "invalid length"},
		{"*1\rx", "invalid length"},
		{"*1\r\n:5\r\n", "expected '$', got ':'"},
		{"*1\r\n$-1\r\n", "invalid length"},
		{"*1\r\n$2\r\nabc\r\n", "longer than its length"},
		{"*99999999999\r\n", "invalid length"},
		{"*99999\r\n", "above 16384"},
		{"*1\r\n$1048577\r\n", "above 1048576"},
		{"*2\r\n$1048576\r\n" + strings.Repeat("x", 1<<20) + "\r\n$1048576\r\n", "command is longer than"},
	} {
		args, size, need, err := new(parser).parse([]byte(c.in), nil, &full)
		got := string(bytes.Join(args, []byte(",")))
		switch {
		case err != nil:
			got = err.Error()
		case size == 0:
			got = "…"
			if need <= len(c.in) {
				t.Errorf("%.40q: needs %d bytes", c.in, need)
			}
		case size != len(c.in):
			t.Errorf("%.40q: %d bytes of %d", c.in, size, len(c.in))
		}
		if c.want != got && (err == nil || !strings.Contains(got, c.want)) {
			t.Errorf("%.40q: got %q, want %q", c.in, got, c.want)
		}
	}
}

// A command is the same however many bytes of it and of the next one arrive at a time, and need never asks for more than it has.
func TestParseFindsCommandsInAnyFragments(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.SliceOfN(rapid.StringOfN(rapid.RuneFrom([]rune("a*$\r\n0é")), 0, 12, -1), 1, 6).Draw(t, "args")
		command := encode(want...)
		stream := append(bytes.Clone(command), encode("NEXT")...)
		var p parser
		for n := 0; n < len(stream); n += rapid.IntRange(1, 20).Draw(t, "fragment") {
			args, size, need, err := p.parse(stream[:n], nil, &full)
			if err != nil {
				t.Fatalf("after %d bytes: %v", n, err)
			}
			if n < len(command) {
				if size != 0 || need <= n || need > len(command) {
					t.Fatalf("after %d of %d bytes: size %d, need %d", n, len(command), size, need)
				}
				continue
			}
			if size != len(command) || len(args) != len(want) {
				t.Fatalf("got %d bytes and %q, want %d and %q", size, args, len(command), want)
			}
			for i := range args {
				if string(args[i]) != want[i] {
					t.Fatalf("got %q, want %q", args, want)
				}
			}
		}
	})
}

func TestAFragmentedCommandIsNotParsedAgainForEachFragment(t *testing.T) {
	command := encode(slices.Repeat([]string{"key"}, maxArguments)...)
	var p parser
	allocations := testing.AllocsPerRun(1, func() {
		scratch := make([][]byte, 0, 16) // This holds the arguments of one fragment, but not those of all earlier ones.
		for n := 100; n < len(command); n += 100 {
			_, _, _, _ = p.parse(command[:n], scratch, &full)
		}
		if args, _, _, err := p.parse(command, scratch, &full); len(args) != maxArguments {
			t.Errorf("got %d arguments, %v", len(args), err)
		}
	})
	if allocations > 10 {
		t.Errorf("the command took %v allocations", allocations)
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		"*1\r\n$4\r\nPING\r\n", "*2\r\n$3\r\nGET\r\n$1\r\na\r\n*1", "*3\r\n$3\r\nSET\r\n$1048576\r\n", "GET / HTTP/1.1\r\n", "*0\r\n*-1\r\n",
		"PING a\r\n",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		args, size, need, err := new(parser).parse(b, nil, &full)
		if size > len(b) || err != nil && size > 0 || err == nil && size == 0 && need <= len(b) {
			t.Fatalf("size %d, need %d of %d, %v", size, need, len(b), err)
		}
		if size == 0 {
			return
		}
		texts := make([]string, len(args))
		for i := range args {
			texts[i] = string(args[i])
		}
		again, same, _, err := new(parser).parse(encode(texts...), nil, &full)
		if err != nil || same == 0 || len(again) != len(args) {
			t.Fatalf("the encoded arguments %q give %q, %v", texts, again, err)
		}
	})
}

func BenchmarkParse(b *testing.B) {
	command := encode("CL.THROTTLE", "user:000000001234", "15", "30", "60", "1")
	var args [][]byte
	b.SetBytes(int64(len(command)))
	for b.Loop() {
		var size int
		if args, size, _, _ = new(parser).parse(command, args[:0], &full); size != len(command) {
			b.Fatal(size)
		}
	}
}

// A command that matches the remembered one is what the parser would have read: the same arguments with another key.
func FuzzRepeatedThrottle(f *testing.F) {
	const before, after = "*5\r\n$11\r\nCL.THROTTLE\r\n", "\r\n$1\r\n9\r\n$2\r\n10\r\n$1\r\n1\r\n"
	first, _, _, _ := new(parser).parse([]byte(before+"$1\r\na"+after), nil, &full)
	var last lastThrottle
	last.remember(first, ratelimit.Limit{}, 1)
	if key, size := last.match([]byte(before + "$3\r\nbot" + after + "*")); string(key) != "bot" || size != len(before+after)+7 {
		f.Fatalf("got %q and %d", key, size)
	}
	for _, key := range []string{"$3\r\nbot", "$0\r\n", "$03\r\nbot", "$4\r\nbot", "$2\r\nbot", "$-1\r\n", "$200\r\nbot", "+bot"} {
		f.Add([]byte(before + key + after))
		f.Add([]byte(before + key + after[:len(after)-1]))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		key, size := last.match(b)
		if size == 0 {
			return
		}
		want := slices.Clone(first)
		want[1] = key
		if args, parsed, _, err := new(parser).parse(b, nil, &full); err != nil || parsed != size || !slices.EqualFunc(args, want, bytes.Equal) {
			t.Errorf("%q matches with the key %q and %d bytes, but is %q with %d bytes, %v", b, key, size, args, parsed, err)
		}
	})
}

// The skipper ends where the parser would, however the command is fragmented.
func FuzzSkip(f *testing.F) {
	f.Add(append(encode("SET", "k", "*1\r\n$4\r\nPING\r\n", ""), "PING\r\n"...), uint8(0))
	f.Add(append(encode("SET", "k", strings.Repeat("x", 100)), encode("PING")...), uint8(6))
	f.Fuzz(func(t *testing.T, b []byte, fragment uint8) {
		s, skipped := skipper{active: true}, 0
		var err error
		for arrived := 0; s.active && err == nil && arrived < len(b); {
			arrived = min(arrived+1+int(fragment), len(b))
			var n int
			n, err = s.skip(b[skipped:arrived])
			skipped += n
		}
		_, size, _, _ := new(parser).parse(b, nil, &full)
		if isArray := size > 0 && b[0] == '*' && b[1] != '-'; isArray && (skipped != size || s.active || err != nil) {
			t.Errorf("skipped %d of %d bytes: %v", skipped, size, err)
		}
	})
}
