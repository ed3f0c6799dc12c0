package proc

import (
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/windows"
)

// Detach prepares the start of a process that the console does not reach.
func Detach(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.DETACHED_PROCESS | windows.CREATE_NEW_PROCESS_GROUP}
}

// KillDetached ends a detached process.
func KillDetached(p *os.Process) error { return p.Kill() }

func IgnoreBrokenPipes() {}

// CloseInherited does nothing, because a process inherits only its three streams.
func CloseInherited(int) {}

// relayed are the signals that must not end a run before its program.
var relayed = []os.Signal{os.Interrupt, syscall.SIGTERM}

// fromTerminal reports that the console sends each signal to the program as well.
func fromTerminal(os.Signal) bool { return true }
