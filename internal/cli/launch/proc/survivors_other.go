//go:build !linux && !darwin

package proc

// listProcesses returns nothing, because this system does not show the environment of another process. The proxy therefore ends
// with the program.
func listProcesses() []int { return nil }

func environmentOf(int) []byte { return nil }

func describe(int) process { return process{} }
