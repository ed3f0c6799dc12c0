// Package planted selects the active bug in a binary with planted bugs. No product code imports it; package mutant
// weaves it in.
//
// The selection is made when the process starts, so any goroutine may read it. Only a process with one goroutine may use
// [Without] to repeat a run without the bug.
package planted

import (
	"fmt"
	"os"
	"strconv"
)

// Variable names the environment variable that chooses a bug by its number in
// mutant.All, from 1. Without it the code is what it is in the tree.
const Variable = "CLAWD_PLANTED_BUG"

var chosen = choose(os.Getenv(Variable))

// choose panics on an invalid number, because a run with the wrong bug, or none, proves nothing.
func choose(s string) int {
	if s == "" {
		return 0
	}
	n, err := strconv.Atoi(s)
	if err != nil || n < 1 {
		panic(fmt.Sprintf("%s=%q is not the number of a bug", Variable, s))
	}
	return n
}

// On reports whether the bug with this number is the chosen one.
func On(number int) bool { return chosen == number }

// Without calls fn with the code as it is in the tree. Nothing else may run
// meanwhile.
func Without(fn func()) {
	was := chosen
	chosen = 0
	defer func() { chosen = was }()
	fn()
}
