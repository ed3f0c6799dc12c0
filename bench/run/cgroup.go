package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// cgroup limits the memory, and if quota is above 0 the processors, of a process. It returns the directories of the
// control groups, which are to be removed when the process has ended. They are below the present groups of the process, whose limits
// therefore still apply. It needs root and cgroup v1.
func cgroup(name string, pid, memory int, quota float64) (dirs []string, err error) {
	settings := []struct{ controller, file, value string }{
		{"memory", "memory.limit_in_bytes", strconv.Itoa(memory)},
	}
	if quota > 0 {
		const period = 100_000 // µs, the kernel's default
		settings = append(settings, struct{ controller, file, value string }{"cpu", "cpu.cfs_quota_us", strconv.Itoa(int(quota * period))})
	}
	groups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if err != nil {
		return nil, err
	}
	for _, s := range settings {
		dir := filepath.Join("/sys/fs/cgroup", s.controller, groupOf(string(groups), s.controller), "clawd-bench-"+name)
		if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
			return dirs, fmt.Errorf("create a control group (needs root and cgroup v1): %w", err)
		}
		dirs = append(dirs, dir)
		for _, f := range [][2]string{{s.file, s.value}, {"cgroup.procs", strconv.Itoa(pid)}} {
			if err := os.WriteFile(filepath.Join(dir, f[0]), []byte(f[1]), 0o600); err != nil {
				return dirs, err
			}
		}
	}
	return dirs, nil
}

// groupOf finds the path of a controller in the text of /proc/PID/cgroup.
func groupOf(groups, controller string) string {
	for line := range strings.Lines(groups) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) == 3 && slices.Contains(strings.Split(fields[1], ","), controller) {
			return fields[2]
		}
	}
	return "/"
}
