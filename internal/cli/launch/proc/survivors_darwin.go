package proc

import (
	"os"

	"golang.org/x/sys/unix"
)

func listProcesses() []int {
	own, _ := unix.SysctlKinfoProcSlice("kern.proc.uid", os.Geteuid()) // Without the list, the proxy ends with the program.
	processes := make([]int, len(own))
	for i := range own {
		processes[i] = int(own[i].Proc.P_pid)
	}
	return processes
}

// environmentOf returns the arguments and the environment with which a process has started, or nil if the process has ended.
func environmentOf(pid int) []byte {
	text, _ := unix.SysctlRaw("kern.procargs2", pid)
	return text
}

// describe returns the zero value for a process that has ended.
func describe(pid int) process {
	info, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	session, sessionErr := unix.Getsid(pid)
	if err != nil || sessionErr != nil {
		return process{}
	}
	return process{
		id: pid, parent: int(info.Eproc.Ppid), session: session,
		name: unix.ByteSliceToString(info.Proc.P_comm[:]), start: info.Proc.P_starttime.Nano(),
	}
}
