package proc

import "testing"

func TestOrphansThatMayDescendFromARun(t *testing.T) {
	f := Family{head: process{id: 20, session: 10, start: 100}}
	for _, tc := range []struct {
		what string
		process
		hasLeader, want bool
	}{
		{"a job in the terminal of the run", process{30, 1, 10, "make", 101}, true, true},
		{"a job of a tool call that has ended", process{30, 1, 25, "bash", 101}, false, true},
		{"a detached script", process{30, 1, 30, "zsh", 101}, true, true},
		{"an older job", process{15, 1, 10, "bash", 99}, true, false},
		{"a neighbour in a pipeline", process{21, 10, 10, "tee", 100}, true, false},
		{"a job of another terminal", process{30, 1, 11, "bash", 101}, true, false},
		{"a service", process{30, 1, 1, "mdworker", 101}, true, false},
	} {
		if got := f.mayDescend(tc.process, tc.hasLeader); got != tc.want {
			t.Errorf("%s: %v, want %v", tc.what, got, tc.want)
		}
	}
	if mark := NewFamily(0, "s.1").mark; mark.MatchString("A=s.10\x00") || !mark.MatchString("A=s.1.2\x00") {
		t.Errorf("%s confuses nested runs", mark)
	}
}
