package processors

import (
	"context"
	"os"
	"runtime"
	"time"
)

const (
	// enough processors leave some to small requests, beside large ones, the garbage collector, a flush and two compactions.
	enough = 8
	// keptFor is how long spare processors stay at least after they were needed. Each change stops all goroutines for a moment.
	keptFor = time.Minute
)

// KeepSpare adds spare processors as soon as they are needed, and removes them when that has ended. It returns when ctx ends.
func KeepSpare(ctx context.Context, needed <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-needed:
		}
		added := mayAdd()
		if added {
			runtime.GOMAXPROCS(enough)
		}
		awaitCalm(ctx, needed)
		if added {
			runtime.SetDefaultGOMAXPROCS()
		}
	}
}

// awaitCalm returns after a period without a need. It looks once in each period, so that requests do not wake it.
func awaitCalm(ctx context.Context, needed <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(keptFor):
		}
		select {
		case <-needed:
		default:
			return
		}
	}
}

// mayAdd respects a number that the operator or the program has chosen. It also respects the CPU limit of a container, at which the
// kernel would pause the whole process.
func mayAdd() bool {
	present := runtime.GOMAXPROCS(0)
	return present < enough && present == runtime.NumCPU() && os.Getenv("GOMAXPROCS") == ""
}
