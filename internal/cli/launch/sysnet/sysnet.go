// Package sysnet reads the network settings that macOS keeps outside of the environment. It asks the
// system's own commands, because clawd is built without C. All functions are safe for concurrent use.
package sysnet

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"time"
)

// System runs a command of the system with an input, and returns its output. A nil System has no
// settings.
type System func(input []byte, command ...string) ([]byte, error)

// Local returns the system of this machine.
func Local() System {
	if runtime.GOOS != "darwin" {
		return nil
	}
	return run
}

// inputFile stands for a file with the input in a command. security reads only regular files.
const inputFile = "INPUT"

func run(input []byte, command ...string) ([]byte, error) {
	const patience = 5 * time.Second
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	if at := slices.Index(cmd.Args, inputFile); at >= 0 {
		file, err := os.CreateTemp("", "clawd-")
		if err != nil {
			return nil, err
		}
		defer os.Remove(file.Name()) //nolint:errcheck // The file has no secret.
		_, err = file.Write(input)
		if err := errors.Join(err, file.Close()); err != nil {
			return nil, err
		}
		cmd.Args[at] = file.Name()
	}
	return cmd.Output()
}
