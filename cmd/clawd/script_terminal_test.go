package main

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strconv"

	"github.com/creack/pty"
	"github.com/rogpeppe/go-internal/testscript"
)

// answers runs a program in a pseudo-terminal, and types a line at each question. The line ^D ends the input instead. What the terminal
// has shown becomes the standard output of the command.
func answers(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 3 {
		ts.Fatalf("usage: answers TEXT CODE program args…")
	}
	typed := args[0] + "\n"
	if args[0] == "^D" {
		typed = "\x04"
	}
	want, err := strconv.Atoi(args[1])
	ts.Check(err)
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[2], args[3:]...)
	cmd.Dir = ts.MkAbs(".")
	cmd.Env = []string{"TERM=dumb"}
	for _, name := range []string{"PATH", "HOME", "CLAWD_ADDR", "CLAWD_API_KEY", "OPENCLAW_API_KEY"} {
		cmd.Env = append(cmd.Env, name+"="+ts.Getenv(name))
	}
	terminal, err := pty.Start(cmd)
	ts.Check(err)
	defer func() { _ = terminal.Close() }()

	var shown []byte
	answered := 0
	for buffer := make([]byte, 4096); ; {
		n, err := terminal.Read(buffer)
		shown = append(shown, buffer[:n]...)
		if err != nil { // the program has ended
			break
		}
		if bytes.Count(shown, []byte("[y/N]")) > answered {
			answered++
			_, err = terminal.WriteString(typed)
			ts.Check(err)
		}
	}
	_ = cmd.Wait() // the exit code is compared
	fmt.Fprintf(ts.Stdout(), "%s", bytes.ReplaceAll(shown, []byte("\r\n"), []byte("\n")))
	if got := cmd.ProcessState.ExitCode(); got != want {
		ts.Fatalf("exit code %d, want %d", got, want)
	}
}
