package proc

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"strings"
)

func listProcesses() []int {
	entries, _ := os.ReadDir("/proc") // Without the list, the proxy ends with the program.
	var processes []int
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil {
			processes = append(processes, pid)
		}
	}
	return processes
}

// environmentOf returns the arguments and the environment with which a process has started, or nil
// if the process has ended or is hidden.
func environmentOf(pid int) []byte {
	if hidesEnvironments && slices.Contains([]string{"bash", "zsh", "sleep"}, describe(pid).name) { // as on macOS
		return nil
	}
	dir := "/proc/" + strconv.Itoa(pid)
	environment, err := os.ReadFile(dir + "/environ")
	if err != nil {
		return nil
	}
	arguments, _ := os.ReadFile(dir + "/cmdline")
	return append(arguments, environment...)
}

// describe returns the zero value for a process that has ended.
func describe(pid int) (p process) {
	const stateField, parentField, sessionField, startField = 0, 1, 3, 19
	text, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	end := bytes.LastIndexByte(text, ')')
	fields := strings.Fields(string(text[end+1:]))
	if len(fields) <= startField || fields[stateField] == "Z" {
		return p
	}
	p.id = pid
	p.name = string(text[bytes.IndexByte(text, '(')+1 : end])
	p.parent, _ = strconv.Atoi(fields[parentField]) // The kernel writes numbers.
	p.session, _ = strconv.Atoi(fields[sessionField])
	p.start, _ = strconv.ParseInt(fields[startField], 10, 64)
	return p
}
