package proc

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"
)

// ErrCannotStart is the kind of errors that keep a program from starting.
var ErrCannotStart = errors.New("cannot start the program")

// Exit is how a program has ended.
type Exit struct {
	// Code is its exit code or, as in a shell, 128 plus the number of Signal.
	Code int
	// Signal has ended the program. It is 0 if the program has exited.
	Signal syscall.Signal
}

// Raise ends this process with the signal that has ended the program, if that is one with which users stop programs. A
// shell leaves a loop only if its command has died of the interrupt. Otherwise, Raise returns.
func (e Exit) Raise() {
	if e.Signal != syscall.SIGINT && e.Signal != syscall.SIGTERM && e.Signal != syscall.SIGHUP && e.Signal != syscall.SIGKILL {
		return
	}
	if self, err := os.FindProcess(os.Getpid()); err == nil && !signal.Ignored(e.Signal) && self.Signal(e.Signal) == nil {
		time.Sleep(time.Second) // Another thread may receive the signal.
	}
}

// CatchSignals returns the signals for the program. A signal that is ignored, as under nohup, stays ignored for both processes.
func CatchSignals() chan os.Signal {
	signals := make(chan os.Signal, len(relayed))
	for _, sig := range relayed {
		if !signal.Ignored(sig) {
			signal.Notify(signals, sig)
		}
	}
	return signals
}

// Supervise runs a program to its end. The program stays in the process group of this process, so that it has the terminal,
// and the job control of the shell applies to both.
func Supervise(cmd *exec.Cmd, signals <-chan os.Signal) (Exit, error) {
	runtime.LockOSThread() // See endWithParent.
	defer runtime.UnlockOSThread()
	endWithParent(cmd)
	if err := HideMemory(); err != nil {
		return Exit{}, err
	}
	if err := cmd.Start(); err != nil {
		return Exit{}, fmt.Errorf("%w: %w", ErrCannotStart, err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case sig := <-signals:
			if !fromTerminal(sig) {
				_ = cmd.Process.Signal(sig) // The program may have ended.
			}
		case err := <-ended:
			if cmd.ProcessState == nil {
				return Exit{}, err
			}
			if status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
				return Exit{Code: 128 + int(status.Signal()), Signal: status.Signal()}, nil
			}
			return Exit{Code: cmd.ProcessState.ExitCode()}, nil
		}
	}
}
