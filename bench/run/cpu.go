package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/openclaw/clawd/test/process"
)

// clockTick is the unit of CPU times in /proc; Linux fixes it at 1/100 s for programs.
const clockTick = 10 * time.Millisecond

// cpuOf returns the user and kernel time of processes, including their ended threads.
func cpuOf(procs []*process.Process) (sum time.Duration, err error) {
	for _, p := range procs {
		used, err := cpuClock(p.PID())
		if err != nil {
			return 0, fmt.Errorf("CPU time of process %d: %w", p.PID(), err)
		}
		sum += used
	}
	return sum, nil
}

// cpuClock reads the CPU time of a process in nanoseconds. /proc has only hundredths of a second.
func cpuClock(pid int) (time.Duration, error) {
	const scheduled = 2 // clock_getcpuclockid(3): the process in the upper bits, the kind of clock in the lowest three
	var t unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|scheduled), &t)
	return time.Duration(t.Nano()), err
}

// ownCPU returns the CPU time of this process and of its children that have ended.
func ownCPU() (time.Duration, error) {
	var children unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_CHILDREN, &children); err != nil {
		return 0, err
	}
	own, err := cpuClock(os.Getpid())
	return own + time.Duration(children.Utime.Nano()+children.Stime.Nano()), err
}

// usage is the CPU time of the whole machine: of processes, and of interrupts, which serve all of them.
type usage struct {
	processes, interrupts, stolen time.Duration
}

// parseUsage reads the first line of /proc/stat.
func parseUsage(stat string) (usage, error) {
	line, _, _ := strings.Cut(stat, "\n")
	fields := strings.Fields(line)
	if len(fields) < 9 || fields[0] != "cpu" {
		return usage{}, errors.New("/proc/stat does not begin with the sum of all processors")
	}
	var ticks [8]time.Duration // user nice system idle iowait irq softirq steal
	for i := range ticks {
		n, err := strconv.ParseInt(fields[i+1], 10, 64)
		if err != nil {
			return usage{}, fmt.Errorf("/proc/stat: %w", err)
		}
		ticks[i] = time.Duration(n) * clockTick
	}
	return usage{processes: ticks[0] + ticks[1] + ticks[2], interrupts: ticks[5] + ticks[6], stolen: ticks[7]}, nil
}

func machineUsage() (usage, error) {
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return usage{}, err
	}
	return parseUsage(string(stat))
}

// others returns the CPU time between before and after that is not accounted for, plus the steal time.
func others(before, after usage, accounted time.Duration) time.Duration {
	return max(0, after.processes-before.processes+after.stolen-before.stolen-accounted)
}

const (
	settleWindow = 250 * time.Millisecond
	settleLimit  = time.Minute
	idleCPU      = 2 * clockTick // a process that uses at most this much in a window is idle
)

// settle waits until the processes are idle, so that the background work of one load is not charged to the next. A
// server that never becomes idle is an error, because its figures would be meaningless.
func settle(ctx context.Context, procs []*process.Process) error {
	tick := time.NewTicker(settleWindow)
	defer tick.Stop()
	last, err := cpuOf(procs)
	if err != nil {
		return err
	}
	for range settleLimit / settleWindow { // by windows, so that a suspended benchmark can continue
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		now, err := cpuOf(procs)
		if err != nil {
			return err
		}
		if now-last <= idleCPU*time.Duration(len(procs)) {
			return nil
		}
		last = now
	}
	return fmt.Errorf("still busy %s after the load", settleLimit)
}
