// Command hunt runs simulated schedules until one violates a selected invariant, and prints a mutant.Report as JSON.
// Built with an overlay, it contains all planted bugs; see package mutant. A schedule that also fails without the bug
// does not count.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"strings"

	"github.com/openclaw/clawd/test/mutant"
	"github.com/openclaw/clawd/test/mutant/planted"
	"github.com/openclaw/clawd/test/sim"
)

func main() { os.Exit(run()) }

func run() int {
	from := flag.Uint64("from", 1, "first seed")
	seeds := flag.Int("seeds", mutant.DefaultSeeds, "how many seeds to run at most")
	breaks := flag.String("breaks", "", "invariants that end the hunt, with commas; none: run all seeds")
	compare := flag.Bool("compare", false, "pass over seeds that break a promise without the bug, too")
	flag.Parse()
	debug.SetGCPercent(1600) // almost all memory is garbage

	var wanted []string
	if *breaks != "" {
		wanted = strings.Split(*breaks, ",")
	}
	var report mutant.Report
	for s := *from; report.Ran < *seeds; s++ {
		v := sim.RunSeed(s)
		report.Ran++
		if v == nil || *compare && brokenAnyway(s) {
			continue
		}
		if report.Note(catchOf(s, v), wanted) {
			break
		}
	}
	if err := json.NewEncoder(os.Stdout).Encode(report); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func brokenAnyway(seed uint64) (broken bool) {
	planted.Without(func() { broken = sim.RunSeed(seed) != nil })
	return broken
}

func catchOf(seed uint64, v *sim.Violation) mutant.Catch {
	c := mutant.Catch{Seed: seed, Invariant: v.Invariant, Detail: v.Detail}
	if strings.Contains(v.Detail, "got a panic: ") {
		c.Invariant = mutant.Panicked
	}
	return c
}
