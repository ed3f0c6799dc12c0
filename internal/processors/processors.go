package processors

import (
	"os"
	"runtime"
	"time"
)

const (
	// enough processors leave some to small requests, beside large ones, the garbage collector, a flush and two compactions.
	enough = 8
	// keptFor is how long spare processors stay after they were needed. Each change stops all goroutines for a moment.
	keptFor = time.Minute
)

// Spare adds and removes the spare processors. The zero value has added none.
type Spare struct {
	added    bool
	neededAt time.Time
}

// Adjust takes whether spare processors were needed since its last call. Call it regularly.
func (s *Spare) Adjust(now time.Time, needed bool) {
	switch {
	case needed:
		s.neededAt = now
		if mayAdd() {
			runtime.GOMAXPROCS(enough)
			s.added = true
		}
	case now.Sub(s.neededAt) >= keptFor:
		s.Remove()
	}
}

// Remove removes the spare processors, if there are any.
func (s *Spare) Remove() {
	if s.added {
		runtime.SetDefaultGOMAXPROCS()
		s.added = false
	}
}

// mayAdd respects a number that the operator or the program has chosen. It also respects the CPU limit of a container, at which the
// kernel would pause the whole process.
func mayAdd() bool {
	present := runtime.GOMAXPROCS(0)
	return present < enough && present == runtime.NumCPU() && os.Getenv("GOMAXPROCS") == ""
}
