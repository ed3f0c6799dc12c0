package proc

import (
	"bytes"
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
)

// A survivor is a process that outlives the program of its run, such as a tmux server. It needs the proxy for as long as its
// environment names the proxy, so the keeper finds it by a text that only this environment has. A process that has left the
// session or has lost its parent is found as well.

const (
	// stragglerTimeout is how long the end of a run waits for helpers that end with the program, such as its tool servers.
	stragglerTimeout = 250 * time.Millisecond
	// rescanPause separates two searches. One search can miss a process that forks and exits, or that starts another program.
	rescanPause = 10 * time.Millisecond
	// survivorPause is how often the keeper looks whether its survivors have ended.
	survivorPause = 500 * time.Millisecond
)

type process struct {
	id, parent, session int
	name                string
	start               int64 // in a unit of the system
}

// Family finds the processes of a run.
type Family struct {
	mark *regexp.Regexp
	head process
}

// NewFamily returns the family of a process that has a mark in the environment of its children.
func NewFamily(head int, mark string) *Family {
	// The mark of the first nested run is the beginning of the mark of the tenth.
	return &Family{regexp.MustCompile(regexp.QuoteMeta(mark) + `(\D|$)`), describe(head)}
}

// among returns the members among some processes.
func (f *Family) among(processes []int) []int {
	return slices.DeleteFunc(processes, func(pid int) bool { return !f.has(pid) })
}

func (f *Family) has(pid int) bool {
	environment := environmentOf(pid)
	if f.mark.Match(environment) {
		return true
	}
	if !hidesEnvironments || bytes.Contains(environment, []byte("\x00PATH=")) {
		return false
	}
	p := describe(pid)
	return f.mayDescend(p, describe(p.session).id != 0)
}

// mayDescend judges a process whose environment is hidden. A descendant that outlives the program
// has an orphan among its ancestors, or is one, and the system does not tell an orphan's former
// parent. So each orphan that is younger than the run counts, unless it belongs to another terminal
// or is a service. A wrong guess only keeps the proxy open for longer.
func (f *Family) mayDescend(p process, sessionHasLeader bool) bool {
	const initProcess = 1
	switch {
	case f.head.id == 0 || p.parent != initProcess || p.start < f.head.start:
		return false
	case p.session == p.id || p.session <= initProcess: // Services have such sessions.
		return slices.Contains([]string{"sh", "bash", "zsh", "dash", "ksh"}, p.name)
	}
	return p.session == f.head.session || !sessionHasLeader
}

func (f *Family) findSurvivors(ctx context.Context) []int {
	if found := f.among(listProcesses()); len(found) > 0 {
		return found
	}
	task.Sleep(ctx, rescanPause)
	return f.among(listProcesses())
}

// AwaitStragglers returns the number of members that do not end soon.
func (f *Family) AwaitStragglers(ctx context.Context) int {
	deadline := time.Now().Add(stragglerTimeout)
	for {
		found := f.findSurvivors(ctx)
		if len(found) == 0 || ctx.Err() != nil {
			return 0
		}
		if time.Now().After(deadline) {
			return len(found)
		}
		task.Sleep(ctx, rescanPause)
	}
}

// AwaitSurvivors returns when no member is left and busy is false, or when ctx ends. It searches all processes only when those
// that it knows have ended.
func (f *Family) AwaitSurvivors(ctx context.Context, busy func() bool) {
	var known []int
	for ctx.Err() == nil {
		if known = f.among(known); len(known) == 0 {
			known = f.findSurvivors(ctx)
		}
		if len(known) == 0 && !busy() {
			return
		}
		task.Sleep(ctx, survivorPause)
	}
}
