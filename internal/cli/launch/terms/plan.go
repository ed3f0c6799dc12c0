package terms

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/platform/atomicfile"
)

const (
	WholePlan = 100 // percent
	// probePause is how long a paid answer keeps calls of its model from passing without money, if no window tells a better time.
	probePause = 5 * time.Hour
	// readingLife is how long a reading denies calls before a run asks the provider for a new one.
	readingLife = 2 * time.Minute
	// NoPlan is the share that ends the stored plan of an agent.
	NoPlan = -1
)

// ParsePlan reads a share such as 80%, or none.
func ParsePlan(text string) (int, error) {
	if text == "none" {
		return NoPlan, nil
	}
	number, hasSign := strings.CutSuffix(text, "%")
	share, err := strconv.Atoi(number)
	if err != nil || !hasSign || share < 1 || share > WholePlan {
		return 0, fmt.Errorf("the share of the plan is %q: use a whole percentage from 1%% to 100%%, as in --plan 80%%, or none", text)
	}
	return share, nil
}

// PlanUse is what a run has seen of subscriptions.
type PlanUse struct {
	// Covered counts the answers that a plan has paid for, and Paid those that have cost money beside a plan. Unknown counts the
	// answers to a login that have shown no plan.
	Covered int `json:"covered_calls"`
	Paid    int `json:"paid_calls"`
	Unknown int `json:"unknown_calls"`
	// Window is the fullest one of the last reading, or nil.
	Window *Window `json:"window,omitempty"`
}

// PlanState is what the answers to one login have shown.
type PlanState struct {
	Windows []Window `json:"windows"`
	// Models has the last answer for each model and tier, because a plan does not cover all of them.
	Models map[string]coverage `json:"models"`
	// Asked is when a run has last asked for the list of windows.
	Asked time.Time `json:"asked,omitzero"`
}

type coverage struct {
	Covered bool      `json:"covered"`
	Until   time.Time `json:"until"`
}

// Fullest returns the window of a model with the highest use, or nil. A reading that nothing
// has renewed counts only until the next probe.
func (s *PlanState) Fullest(model string, now time.Time) *Window {
	current := slices.DeleteFunc(slices.Clone(s.Windows), func(w Window) bool {
		return !w.limits(model) || !w.Resets.After(now) || now.Sub(w.Seen) >= probePause
	})
	if len(current) == 0 {
		return nil
	}
	return new(slices.MaxFunc(current, func(a, b Window) int { return cmp.Or(cmp.Compare(a.Used, b.Used), a.Resets.Compare(b.Resets)) }))
}

// SetWindows replaces the readings of some windows. If a full window was reset, the paid answers
// of its models no longer count.
func (s *PlanState) SetWindows(windows []Window) {
	// Parallel answers arrive out of order, so a slightly lower reading is no reset.
	const afterReset = WholePlan / 2
	for _, w := range windows {
		at := slices.IndexFunc(s.Windows, func(known Window) bool { return known.Name == w.Name })
		if at < 0 {
			s.Windows = append(s.Windows, w)
			continue
		}
		before := s.Windows[at]
		wasReset := w.Used <= afterReset || w.Used < WholePlan && w.Seen.Sub(before.Seen) >= readingLife
		if before.Used >= WholePlan && wasReset {
			maps.DeleteFunc(s.Models, func(model string, c coverage) bool { return !c.Covered && w.limits(model) })
		}
		s.Windows[at] = w
	}
}

// hasOldDenial reports whether a window of a model has reached a share in a reading that is old.
func (s *PlanState) hasOldDenial(model string, share int, now time.Time) bool {
	return slices.ContainsFunc(s.Windows, func(w Window) bool {
		return w.limits(model) && w.Used >= float64(share) && w.Resets.After(now) && now.Sub(w.Seen).Abs() >= readingLife
	})
}

// Learn adds the reading of an answer. An error tells the windows, but not who would have paid.
func (s *PlanState) Learn(r Reading, model string, succeeded bool, now time.Time) {
	s.SetWindows(r.Windows)
	if !succeeded {
		return
	}
	last := coverage{Covered: r.Covered(), Until: now.Add(probePause)}
	if w := s.Fullest(model, now); w != nil && w.Used >= WholePlan && w.Resets.Before(last.Until) {
		last.Until = w.Resets
	}
	maps.DeleteFunc(s.Models, func(_ string, c coverage) bool { return !c.Until.After(now) })
	s.Models[model] = last
}

// read fills the state from its file. Without the file, nothing is known yet.
func (s *PlanState) read(path string) {
	info, err := os.Stat(path)
	if err != nil {
		return
	}
	text, _ := os.ReadFile(path)
	_ = json.Unmarshal(text, s)
	for i := range s.Windows {
		s.Windows[i].Seen = cmp.Or(s.Windows[i].Seen, info.ModTime())
	}
}

// Plans keeps a PlanState for each login. The states are files, so that the next run does not begin with a paid call, and so that
// concurrent runs stop together. It is safe for concurrent use.
type Plans struct {
	// Dir has the files. Without it, the states stay in memory.
	Dir string

	mu       sync.Mutex
	unstored map[string]*PlanState // the states whose files cannot be written
	probing  map[string]bool

	renewing sync.Mutex
}

func (p *Plans) path(id string) (string, error) {
	if p.Dir == "" {
		return "", fs.ErrNotExist
	}
	return filepath.Join(p.Dir, id+".json"), nil
}

// Current returns the state of a login. It first renews an old reading that would deny a call of
// the model, with fetch. Other calls wait for the result.
func (p *Plans) Current(id, model string, share int, now time.Time, fetch func() []Window) *PlanState {
	if s := p.Load(id); !s.hasOldDenial(model, share, now) {
		return s
	}
	p.renewing.Lock()
	defer p.renewing.Unlock()
	if now.Sub(p.Load(id).Asked).Abs() >= readingLife {
		windows := fetch()
		p.Update(id, func(s *PlanState) {
			s.Asked = now
			s.SetWindows(windows)
		})
	}
	return p.Load(id)
}

// Load returns a copy of the state of a login.
func (p *Plans) Load(id string) *PlanState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.loadLocked(id)
}

// loadLocked returns a copy of a state. The caller has p.mu.
func (p *Plans) loadLocked(id string) *PlanState {
	if s := p.unstored[id]; s != nil {
		return &PlanState{slices.Clone(s.Windows), maps.Clone(s.Models), s.Asked}
	}
	var s PlanState
	if path, err := p.path(id); err == nil {
		s.read(path)
	}
	if s.Models == nil {
		s.Models = map[string]coverage{}
	}
	return &s
}

// Update changes the state of a login.
func (p *Plans) Update(id string, change func(*PlanState)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.loadLocked(id)
	change(s)
	if p.unstored == nil {
		p.unstored = map[string]*PlanState{}
	}
	delete(p.unstored, id)
	if p.store(id, s) != nil {
		p.unstored[id] = s
	}
}

// store replaces the file of a state in one step.
func (p *Plans) store(id string, s *PlanState) error {
	path, pathErr := p.path(id)
	text, err := json.Marshal(s)
	if err := errors.Join(pathErr, err); err != nil {
		return err
	}
	if _, err := os.Stat(path); err != nil {
		removeOldPlans(filepath.Dir(path))
	}
	return replaceFile(path, text)
}

// replaceFile writes a file so that a reader sees the old content or the new content.
func replaceFile(path string, text []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(path, text, 0o600)
}

// removeOldPlans removes the states of tokens that are no longer in use.
func removeOldPlans(dir string) {
	entries, _ := os.ReadDir(dir) // The directory may not exist yet.
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && time.Since(info.ModTime()) > longestWindow {
			_ = os.Remove(filepath.Join(dir, entry.Name())) // Another run may have removed the file.
		}
	}
}

// BeginProbe lets one call at a time find out whether a plan covers a model. It returns the function that ends the probe, or nil
// if another call is at it.
func (p *Plans) BeginProbe(key string) (end func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.probing[key] {
		return nil
	}
	if p.probing == nil {
		p.probing = map[string]bool{}
	}
	p.probing[key] = true
	return sync.OnceFunc(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.probing, key)
	})
}
