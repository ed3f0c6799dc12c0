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

// Shelf is the directory with the part of the terms that no node knows: the plan of each agent.
// The shelf "" has nothing and stores nothing.
type Shelf string

type shelved struct {
	Plan int `json:"plan"`
}

// path hashes the name, because some file systems ignore the case of letters.
func (s Shelf) path(name, suffix string) string {
	sum := sha256.Sum256([]byte(name))
	return filepath.Join(string(s), hex.EncodeToString(sum[:16])+suffix)
}

// Plan returns the stored share of an agent, or 0, and whether a run has stored terms for the agent.
func (s Shelf) Plan(agent string) (share int, known bool) {
	var stored shelved
	text, err := os.ReadFile(s.path(agent, ".json"))
	if s == "" || err != nil || json.Unmarshal(text, &stored) != nil {
		return 0, false
	}
	return min(max(stored.Plan, 0), WholePlan), true
}

// Share returns the share in force for a start that asks for a share, for NoPlan, or for nothing.
func (s Shelf) Share(agent string, asked int) int {
	stored, _ := s.Plan(agent)
	return max(cmp.Or(asked, stored), 0)
}

func (s Shelf) setPlan(agent string, share int) error {
	if s == "" {
		return errors.New("HOME is not set")
	}
	text, _ := json.Marshal(shelved{share}) // A number has an encoding.
	return replaceFile(s.path(agent, ".json"), text)
}

// forget removes the plan of an agent.
func (s Shelf) forget(agent string) error { return os.RemoveAll(s.path(agent, ".json")) }

// IsNew reports whether no earlier call had a text. If the shelf cannot remember, every text is new.
func (s Shelf) IsNew(text string) bool {
	return s == "" || !errors.Is(os.Mkdir(s.path(text, ".told"), 0o700), fs.ErrExist)
}
