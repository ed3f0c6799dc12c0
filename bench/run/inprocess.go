package main

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
)

// moreOf runs a Go benchmark and returns the medians of the given units. It measures differences that are too small to
// see in a whole call, whose cost varies by 10 % from second to second.
func moreOf(ctx context.Context, pkg, benchmark string, units ...string) (map[string]float64, error) {
	cmd := exec.CommandContext(ctx, "go", "test", pkg, "-run", "^$", "-bench", "^"+benchmark+"$", "-benchtime", "1s", "-count", "9")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", benchmark, err, out)
	}
	medians := make(map[string]float64)
	for _, unit := range units {
		values, err := reported(out, unit)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", benchmark, err)
		}
		medians[unit] = median(values)
	}
	return medians, nil
}

// reported returns all values of a unit in the output of go test.
func reported(out []byte, unit string) (values []float64, err error) {
	for _, m := range regexp.MustCompile(`(?m)\s([-\d.e+]+)\s`+regexp.QuoteMeta(unit)+`(?:\s|$)`).FindAllSubmatch(out, -1) {
		v, err := strconv.ParseFloat(string(bytes.TrimSpace(m[1])), 64)
		if err != nil {
			return nil, err
		}
		values = append(values, v)
	}
	if len(values) == 0 {
		return nil, fmt.Errorf("it reports no %s", unit)
	}
	return values, nil
}
