package terms

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Shelf is the directory with the part of the terms that no node knows: the plan of each agent,
// and the flags that clawd cap has stored for its runs.
// The shelf "" has nothing and stores nothing.
type Shelf string

type shelved struct {
	Plan  int      `json:"plan"`
	Flags []string `json:"flags,omitempty"`
}

// path hashes the name, because some file systems ignore the case of letters.
func (s Shelf) path(name, suffix string) string {
	sum := sha256.Sum256([]byte(name))
	return filepath.Join(string(s), hex.EncodeToString(sum[:16])+suffix)
}

func (s Shelf) read(agent string) (stored shelved, known bool) {
	text, err := os.ReadFile(s.path(agent, ".json"))
	if s == "" || err != nil || json.Unmarshal(text, &stored) != nil {
		return shelved{}, false
	}
	return stored, true
}

// Plan returns the stored share of an agent, or 0, and whether a run has stored terms for the agent.
func (s Shelf) Plan(agent string) (share int, known bool) {
	stored, known := s.read(agent)
	return min(max(stored.Plan, 0), WholePlan), known
}

// Flags returns the flags for each run of an agent, as --NAME or --NAME=VALUE.
func (s Shelf) Flags(agent string) []string {
	stored, _ := s.read(agent)
	return stored.Flags
}

// SetFlags replaces the flags of an agent.
func (s Shelf) SetFlags(agent string, flags []string) error {
	return s.change(agent, func(stored *shelved) { stored.Flags = flags })
}

// Share returns the share in force for a start that asks for a share, for NoPlan, or for nothing.
func (s Shelf) Share(agent string, asked int) int {
	stored, _ := s.Plan(agent)
	return max(cmp.Or(asked, stored), 0)
}

func (s Shelf) setPlan(agent string, share int) error {
	return s.change(agent, func(stored *shelved) { stored.Plan = share })
}

func (s Shelf) change(agent string, change func(*shelved)) error {
	if s == "" {
		return errors.New("HOME is not set")
	}
	stored, _ := s.read(agent)
	change(&stored)
	text, _ := json.Marshal(stored) // Numbers and texts have an encoding.
	return replaceFile(s.path(agent, ".json"), text)
}

// forget removes the plan and the flags of an agent.
func (s Shelf) forget(agent string) error { return os.RemoveAll(s.path(agent, ".json")) }

// IsNew reports whether no earlier call had a text. If the shelf cannot remember, every text is new.
func (s Shelf) IsNew(text string) bool {
	return s == "" || !errors.Is(os.Mkdir(s.path(text, ".told"), 0o700), fs.ErrExist)
}
