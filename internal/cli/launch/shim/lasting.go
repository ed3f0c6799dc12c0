package shim

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// recordFile has the JSON of a Lasting, in its directory.
const recordFile = "cap.json"

// Lasting is a shim that caps every start of an agent.
type Lasting struct {
	Agent string `json:"-"`
	// OldFlags are the flags that release 0.6.0 has written into the scripts. Install removes them.
	OldFlags []string `json:"flags"`
	// Edits are the changes of startup files, which Remove undoes.
	Edits []Edit `json:"edits"`

	dir string
}

// Installed returns the agents that have a shim below a directory.
func Installed(parent string) (agents []string) {
	entries, _ := os.ReadDir(parent) // The directory may not exist yet.
	for _, entry := range entries {
		if agent, isShim := strings.CutPrefix(entry.Name(), dirPrefix); isShim {
			agents = append(agents, agent)
		}
	}
	return agents
}

// Load returns the shim of an agent below a directory. The shim need not be installed.
func Load(parent, agent string) (*Lasting, error) {
	l := &Lasting{Agent: agent, dir: filepath.Join(parent, dirPrefix+agent)}
	path := filepath.Join(l.dir, recordFile)
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, l)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot read %s: %w: remove the file", path, err)
	}
	return l, nil
}

// Path returns the file of the shim.
func (l *Lasting) Path() string { return filepath.Join(l.dir, l.Agent) }

// wrapper returns the script for an editor that passes its own copy of the agent as an argument.
func (l *Lasting) wrapper() string { return l.Path() + "-wrapper" }

// Install writes the scripts. program is where the agent is now. The shim looks the agent up at each
// start, so that it follows updates, and needs that place only for a short PATH, as under cron.
func (l *Lasting) Install(program string) error {
	places, err := placesOfClawd()
	if err != nil {
		return err
	}
	if isSameFile(places[0], places[len(places)-1]) { // An upgrade may leave the old version in place.
		slices.Reverse(places)
	}
	head := "# To remove this file, run: clawd cap --undo " + quote(l.Agent) + "\n"
	dirs := []string{filepath.Dir(program)}
	if node, err := exec.LookPath("node"); err == nil { // Most agents are scripts of Node.js.
		dirs = append(dirs, filepath.Dir(node))
	}
	head += `export PATH="$PATH":` + quote(strings.Join(slices.Compact(dirs), ":")) + "\n"
	if state := os.Getenv("XDG_STATE_HOME"); state != "" {
		head += "export XDG_STATE_HOME=" + quote(state) + "\n"
	}
	args := []string{"run", "--" + RunFlag, "--addr=run", "--agent=" + l.Agent, "--"}
	l.OldFlags = nil
	remedy := "install clawd again, or remove " + l.dir
	return errors.Join(
		writeScript(l.Path(), head+startClawd(places, append(slices.Clip(args), l.Agent), remedy)),
		writeScript(l.wrapper(), head+startClawd(places, args, remedy)),
		l.save(),
	)
}

func isSameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

func (l *Lasting) save() error {
	text, _ := json.Marshal(l) // Texts have an encoding.
	return os.WriteFile(filepath.Join(l.dir, recordFile), text, 0o600)
}

// Remove undoes the edits, and removes the scripts.
func (l *Lasting) Remove() error {
	for _, edit := range l.Edits {
		if err := edit.undo(); err != nil {
			return fmt.Errorf("%w: remove the line of clawd cap from that file, and repeat the command", err)
		}
	}
	err := os.RemoveAll(l.dir)
	_ = os.Remove(filepath.Dir(l.dir)) // The directory stays if it has other shims.
	return err
}
