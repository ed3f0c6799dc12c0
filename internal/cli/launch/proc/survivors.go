package proc

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/task"
)

// A survivor is a process that outlives the program of its run, such as a tmux server. It needs the proxy for as long as its
// environment names the proxy, so the keeper finds it by a text that only this environment has. A process that has left the
// session or has lost its parent is found as well.

const (
	// stragglerPatience is how long the end of a run waits for helpers that end with the program, such as its tool servers.
	stragglerPatience = 250 * time.Millisecond
	// rescanPause separates two searches. One search can miss a process that forks and exits, or that starts another program.
	rescanPause = 10 * time.Millisecond
	// survivorPause is how often the keeper looks whether its survivors have ended.
	survivorPause = 500 * time.Millisecond
)

// withMark returns those of some processes whose environment contains a text.
func withMark(processes []int, mark string) []int {
	return slices.DeleteFunc(processes, func(pid int) bool { return !bytes.Contains(environmentOf(pid), []byte(mark)) })
}

func findSurvivors(ctx context.Context, mark string) []int {
	if found := withMark(listProcesses(), mark); len(found) > 0 {
		return found
	}
	task.Sleep(ctx, rescanPause)
	return withMark(listProcesses(), mark)
}

// AwaitStragglers returns the number of processes with a mark that do not end soon.
func AwaitStragglers(ctx context.Context, mark string) int {
	deadline := time.Now().Add(stragglerPatience)
	for {
		found := findSurvivors(ctx, mark)
		if len(found) == 0 || ctx.Err() != nil {
			return 0
		}
		if time.Now().After(deadline) {
			return len(found)
		}
		task.Sleep(ctx, rescanPause)
	}
}

// AwaitSurvivors returns when no process has a mark and busy is false, or when ctx ends. It searches all processes only when those
// that it knows have ended.
func AwaitSurvivors(ctx context.Context, mark string, busy func() bool) {
	var known []int
	for ctx.Err() == nil {
		if known = withMark(known, mark); len(known) == 0 {
			known = findSurvivors(ctx, mark)
		}
		if len(known) == 0 && !busy() {
			return
		}
		task.Sleep(ctx, survivorPause)
	}
}
