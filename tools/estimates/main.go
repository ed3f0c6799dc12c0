// Command estimates judges the prices that clawd assumes for new models. Its arguments are price
// lists of LiteLLM, the oldest first. Each list prices the chat models that are new in the next one.
package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/catalog"
)

type entry struct {
	Provider string  `json:"litellm_provider"`
	Mode     string  `json:"mode"`
	Input    float64 `json:"input_cost_per_token"`
	Output   float64 `json:"output_cost_per_token"`
}

// cost is the price of a call with four tokens of input for each token of output.
func (e entry) cost() float64 { return 4*e.Input + e.Output }

// makers are the providers of the agents' default models.
var makers = []string{"openai", "anthropic", "gemini"}

func main() {
	counts := map[string]int{}
	var before map[string]entry
	for _, path := range os.Args[1:] {
		list, err := read(path)
		if err != nil {
			fmt.Fprintf(os.Stderr, "estimates: %s: %v\n", path, err)
			os.Exit(1)
		}
		if before != nil {
			judge(before, list, counts)
		}
		before = list
	}
	fmt.Printf("%d right within 10 %%, %d too high, %d too low, %d denied\n", counts["right"], counts["high"], counts["low"], counts["denied"])
}

// read returns the chat models of the makers by PROVIDER/MODEL.
func read(path string) (map[string]entry, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var all map[string]entry
	err = json.Unmarshal(text, &all)
	list := map[string]entry{}
	for name, e := range all {
		if slices.Contains(makers, e.Provider) && (e.Mode == "chat" || e.Mode == "responses") && e.Input > 0 {
			list[e.Provider+"/"+strings.TrimPrefix(name, e.Provider+"/")] = e
		}
	}
	return list, err
}

func judge(before, after map[string]entry, counts map[string]int) {
	var text strings.Builder
	text.WriteString("date\t2000-01-01\nsource\tl\tlitellm\n")
	for _, key := range slices.Sorted(maps.Keys(before)) {
		fmt.Fprintf(&text, "%s\tl\t0\t0\t=%f,%f\n", key, before[key].Input*1e6, before[key].Output*1e6)
	}
	table := catalog.New(text.String())
	for _, key := range slices.Sorted(maps.Keys(after)) {
		if _, known := before[key]; known {
			continue
		}
		provider, model, _ := strings.Cut(key, "/")
		like := table.Similar(provider, model)
		ratio := cmp.Or(before[provider+"/"+like], before[like]).cost() / after[key].cost()
		verdict := "right"
		switch {
		case like == "":
			verdict = "denied"
		case ratio > 1.1:
			verdict = "high"
		case ratio < 0.9:
			verdict = "low"
		}
		counts[verdict]++
		fmt.Printf("%-6s %5.2f  %s like %s\n", verdict, ratio, model, like)
	}
}
