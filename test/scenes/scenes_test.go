package scenes

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
)

var (
	first = flag.Uint64("first", 1, "the first seed")
	count = flag.Uint64("scenes", 60, "the number of seeds")
	only  = flag.String("only", "", "play only the scenes whose mechanism or upstream contains this `text`")
	worst = flag.Int("worst", 1, "name so many of the worst scenes for each goal")
	trace = flag.Bool("trace", false, "describe each scene, and what clawd learns in it")
)

// row has the figures of one mechanism for one goal.
type row struct {
	scenes          []figureOfSeed
	met, metWithout int
}

type figureOfSeed struct {
	figure float64
	seed   uint64
}

type rowName struct {
	mechanism string
	goal      *goal
}

func playScenes() map[rowName]row {
	var log io.Writer
	if *trace {
		log = os.Stdout
	}
	rows := make(map[rowName]row)
	for seed := *first; seed < *first+*count; seed++ {
		s := draw(seed)
		if !strings.Contains(fmt.Sprintf("%s %T", s.mechanism, newPlay(s).upstream), *only) {
			continue
		}
		with, without := s.measure(log)
		for g, figure := range with {
			r := rows[rowName{s.mechanism, g}]
			r.scenes = append(r.scenes, figureOfSeed{figure, seed})
			if g.excess(figure) <= 0 {
				r.met++
			}
			if g.excess(without[g]) <= 0 {
				r.metWithout++
			}
			rows[rowName{s.mechanism, g}] = r
		}
	}
	return rows
}

func (r row) print(g *goal) {
	slices.SortStableFunc(r.scenes, func(a, b figureOfSeed) int { return cmp.Compare(g.excess(b.figure), g.excess(a.figure)) })
	fmt.Printf("  %s, %v: met in %d of %d (without adaptation %d); median %.3f, worst",
		g.name, g.bound, r.met, len(r.scenes), r.metWithout, r.scenes[len(r.scenes)/2].figure)
	for _, s := range r.scenes[:min(*worst, max(len(r.scenes)-r.met, 1))] {
		fmt.Printf(" %.3f (%d)", s.figure, s.seed)
	}
	fmt.Println()
}

func TestGeneratedScenes(t *testing.T) {
	rows := playScenes()
	misses := make(counts)
	for _, mechanism := range []string{upstreamPool, ratePool, agentRates} {
		fmt.Println(mechanism)
		for _, g := range goals {
			if r, applies := rows[rowName{mechanism, g}]; applies {
				r.print(g)
				misses[mechanism+": "+g.name] = len(r.scenes) - r.met
			}
		}
	}
	misses.check(t, "models")
}

// Each of these scenes has found a fault.
func TestScenesThatFoundFaults(t *testing.T) {
	for seed, fault := range map[uint64]string{
		72:  "a cold load counts as the usual delay",
		96:  "long answers lower a pool of rates",
		114: "long answers lower an agent's rate",
		221: "stray rejections lower a guess again and again",
		257: "no slot stays free between long calls",
		295: "a key without credit sets the rate of a later batch",
		498: "late first tokens hide slots",

		100079: "eight counts that agree by chance limit a provider",
		100145: "the rest of a provider's minute halves a guess",
		100363: "two models without streams seem to evict each other",
		100590: "three slow calls limit an idle server",
		100730: "probes are too small to find slots behind late first tokens",
		100913: "counts that agree by chance lower a limit twice",
		200645: "a lucky start makes all later stray rejections look like a quota",
		300124: "counts stop at one number hundreds of times without a verdict",
		300693: "quick rejections make every answer seem to have queued",
	} {
		with, _ := drawSmall(seed).measure(nil)
		for g, figure := range with {
			if g.excess(figure) > 0 {
				t.Errorf("seed %d (%s): %s is %.3f", seed, fault, g.name, figure)
			}
		}
	}
}

// Only denials count, because the provider rejects any call that happens to meet a probe of its quota.
func TestAGuessedRateLeavesAChatItsGuarantee(t *testing.T) {
	p := newPlay(drawSmall(54))
	p.limiter = newRateLimiter(p, true)
	if denied := p.run().deniedChats; denied > 0 {
		t.Errorf("the pool denies %d calls of the chat, want none", denied)
	}
}

func TestManyAgentsWithACachedPromptUseTheirQuota(t *testing.T) {
	with, _ := draw(910161).measure(nil)
	if with[quotaUsed] < quotaUsed.bound {
		t.Errorf("the agents use %.3f of their quota", with[quotaUsed])
	}
}
