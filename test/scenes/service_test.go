package scenes

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
)

// serviceRow has the scenes of one load, or of a whole group.
type serviceRow struct {
	learned        []figureOfSeed // the result ÷ the bar
	passed, stated int            // scenes that pass with learned slots, and with the guide's stated ones
}

func (r *serviceRow) add(seed uint64, learned, stated, bar float64) {
	r.learned = append(r.learned, figureOfSeed{learned / max(bar, 1e-9), seed})
	if learned >= bar {
		r.passed++
	}
	if stated >= bar {
		r.stated++
	}
}

func (r *serviceRow) String() string {
	scenes := float64(len(r.learned))
	text := fmt.Sprintf("%.1f %% of %.0f scenes pass (with stated slots %.1f %%); worst part of the bar",
		100*float64(r.passed)/scenes, scenes, 100*float64(r.stated)/scenes)
	slices.SortStableFunc(r.learned, func(a, b figureOfSeed) int { return cmp.Compare(a.figure, b.figure) })
	for _, s := range r.learned[:min(*worst, len(r.learned))] {
		text += fmt.Sprintf(" %.2f (%d)", s.figure, s.seed)
	}
	return text
}

// playServices returns a row for each load of a group, and one under the name of the group.
func playServices(g *serviceGroup, scenes uint64) map[string]*serviceRow {
	const guideSlots = 1.5 // for each worker
	rows := make(map[string]*serviceRow)
	for seed := *first; seed < *first+scenes; seed++ {
		if !strings.Contains(g.name+", "+g.loadOf(seed), *only) {
			continue
		}
		s := g.draw(seed)
		var log io.Writer
		if *trace {
			log = os.Stdout
			fmt.Println(s)
		}
		learned, stated, bar := s.withLearnedSlots(log), s.withSlots(guideSlots), s.bar()
		for _, name := range []string{g.name, s.load} {
			rows[name] = cmp.Or(rows[name], new(serviceRow))
			rows[name].add(seed, learned, stated, bar)
		}
	}
	return rows
}

func TestGeneratedScenesOfServices(t *testing.T) {
	failures := make(counts)
	for _, c := range []struct {
		group *serviceGroup
		oneIn uint64 // A scene has up to 300,000 requests, so a group plays only a part of the seeds.
	}{{&overloadedServices, 2}, {&healthyServices, 2}, {&hardOverloads, 20}, {&hardHealthy, 10}} {
		rows := playServices(c.group, (*count+c.oneIn-1)/c.oneIn)
		all := rows[c.group.name]
		if all == nil {
			continue
		}
		fmt.Printf("%s: %v\n", c.group.name, all)
		for _, load := range c.group.loads {
			if rows[load] != nil {
				fmt.Printf("  %s: %v\n", load, rows[load])
			}
		}
		failures[c.group.name+": failed scenes"] = len(all.learned) - all.passed
	}
	failures.check(t, "services")
}
