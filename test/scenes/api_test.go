package scenes

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
)

// apiFigures compare one play with its controls.
type apiFigures struct {
	*apiScene
	timely, unreported float64 // answers ÷ the better control, with and without reports
	recovery           int
	rejected           float64
	quiet              tally
}

// apiSummary has the figures of several scenes.
type apiSummary struct {
	timely, unreported float64 // means
	harmed             float64 // the part of the scenes that is a tenth worse than without reports
	recovery           int     // 90th percentile
	rejected           float64 // mean of the scenes with a quota
	worst              []apiFigures
}

func summarize(scenes []apiFigures) (s apiSummary) {
	var recoveries []int
	var rejected tally
	each := 1 / float64(len(scenes))
	for _, f := range scenes {
		s.timely += each * f.timely
		s.unreported += each * f.unreported
		if f.timely < 0.9*f.unreported {
			s.harmed += each
		}
		if f.incident == spentQuota {
			rejected.all++
			rejected.failed += f.rejected
		}
		recoveries = append(recoveries, f.recovery)
	}
	slices.Sort(recoveries)
	s.recovery = recoveries[(9*len(scenes)-1)/10]
	s.rejected = rejected.failures()
	slices.SortFunc(scenes, func(a, b apiFigures) int { return cmp.Compare(a.timely, b.timely) })
	s.worst = scenes[:min(*worst, len(scenes))]
	return s
}

func (s apiSummary) String() string {
	text := fmt.Sprintf("timely %.3f (without reports %.3f), harmed %.1f %%, recovery %d s, rejected %.1f %%, worst",
		s.timely, s.unreported, 100*s.harmed, s.recovery, 100*s.rejected)
	for _, f := range s.worst {
		text += fmt.Sprintf(" %.2f (%d)", f.timely, f.seed)
	}
	return text
}

// playAPIs returns the figures of each mechanism.
func playAPIs(nodes int) map[string][]apiFigures {
	all := make(map[string][]apiFigures)
	for seed := *first; seed < *first+*count; seed++ {
		a := drawAPI(seed).with(traitOf(seed))
		if !strings.Contains(a.incident+", "+traitOf(seed), *only) {
			continue
		}
		unreported := a.play(noReports, nodes, nil).timely
		better := max(unreported, a.play(trueCapacity, nodes, nil).timely)
		for _, mechanism := range []string{ratePool, agentRates} {
			var log io.Writer
			if *trace {
				log = os.Stdout
				fmt.Printf("%s: %+v\n", mechanism, *a)
			}
			r := a.play(mechanism, nodes, log)
			all[mechanism] = append(all[mechanism], apiFigures{a, r.timely / better, unreported / better, r.recovery(), r.sent.failures(), r.quiet})
		}
	}
	return all
}

func TestGeneratedScenesOfAPIs(t *testing.T) {
	losses := make(counts)
	for _, nodes := range []int{1, 3} {
		all := playAPIs(nodes)
		for _, mechanism := range []string{ratePool, agentRates} {
			name := fmt.Sprintf("%s, cluster of %d", mechanism, nodes)
			if len(all[mechanism]) > 0 {
				printAPIs(name, all[mechanism])
				losses.addAPIs(name, all[mechanism])
			}
		}
	}
	losses.check(t, "apis")
}

// ofKind returns the scenes with an incident or a trait.
func ofKind(scenes []apiFigures, kind string) []apiFigures {
	return slices.DeleteFunc(slices.Clone(scenes), func(f apiFigures) bool { return f.incident != kind && traitOf(f.seed) != kind })
}

func printAPIs(name string, scenes []apiFigures) {
	fmt.Printf("%s: %v\n", name, summarize(scenes))
	for _, kind := range slices.Concat(traits, incidents) {
		if some := ofKind(scenes, kind); len(some) > 0 {
			fmt.Printf("  %s: %v\n", kind, summarize(some))
		}
	}
}

func (c counts) addAPIs(name string, scenes []apiFigures) {
	s := summarize(scenes)
	c[name+": harmed scenes"] = int(math.Round(s.harmed * float64(len(scenes))))
	c[name+": seconds of recovery"] = s.recovery
	c[name+": rejected calls of 1000"] = int(math.Ceil(1000 * s.rejected))
	for _, f := range scenes {
		if f.quiet.all > 0 {
			c[name+": denied calls of quiet customers"] += int(f.quiet.failed)
		}
	}
	for _, trait := range traits {
		if some := ofKind(scenes, trait); len(some) > 0 {
			c[name+": lost answers of 1000, "+trait] = int(math.Ceil(1000 * max(1-summarize(some).timely, 0)))
		}
	}
}

// Each of these scenes has found a fault.
func TestAPIsThatFoundFaults(t *testing.T) {
	for _, c := range []struct {
		seed      uint64
		mechanism string
		nodes     int
		fault     string
	}{
		{18, ratePool, 1, "the timeouts of a past hang look like a queue"},
		{43, ratePool, 1, "a slow service with few calls seems to lose capacity again and again"},
		{63, agentRates, 1, "a cut for a slow service gets no verdict"},
		{96, agentRates, 1, "an agent never drains the queue of its service"},
		{70, ratePool, 3, "a node trusts the latency of its own few calls"},
		{73, ratePool, 3, "the lowest estimate outlasts the verdicts of the other nodes"},
		{93, agentRates, 3, "a node without calls never learns of a recovery"},
	} {
		a := drawAPI(c.seed)
		if part := a.play(c.mechanism, c.nodes, nil).timely / a.play(trueCapacity, c.nodes, nil).timely; part < 0.9 {
			t.Errorf("seed %d (%s): %.2f of the timely answers", c.seed, c.fault, part)
		}
	}
}

func TestTheLastAnswersBeforeAHangDoNotSetTheCapacity(t *testing.T) {
	if seconds := drawAPI(900178).play(ratePool, 1, nil).recovery(); seconds > 15 {
		t.Errorf("the pool recovers after %d s, want at most 15", seconds)
	}
}
