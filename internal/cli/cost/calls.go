package cost

import (
	"fmt"
	"math"
	"time"
)

// What a model call through a sidecar costs each full node. The sizes are those of compacted records with short names.
const (
	// callBytes are the usage event of a call and its effects on a limit of money, which stay for callLife.
	callBytes, callLife = 145, 48 * time.Hour
	// claimBytes are the idempotency key of a standalone sidecar, which stays for claimLife.
	claimBytes, claimLife = 730, 10 * time.Minute
	// holdBytes are the memory of an ended hold, which stays for holdLife, or until a node has maxHolds of them.
	holdBytes, holdLife, maxHolds = 340, 66 * time.Minute, 1_000_000
	// callMicros is the CPU time of a hold and its settlement on a busy node.
	callMicros = 144
	// usableDisk is the fraction of a disk that can fill before a node reports that it runs out of space.
	usableDisk = 0.9
)

const bytesGiB = 1 << 30

// Calls is what the model calls of a load need on each node.
type Calls struct {
	PerSecond float64 `json:"per_second"`
	DiskGB    float64 `json:"disk_gb"`     // that they fill
	MemoryMB  float64 `json:"memory_mb"`   // of their ended holds
	Fit       float64 `json:"fit_on_disk"` // calls per second for which the disk of the load lasts
}

// calls returns the needs of the model calls, or nil without any.
func (l Load) calls() *Calls {
	if l.ModelCalls == 0 {
		return nil
	}
	perCall := (callBytes*callLife.Seconds() + claimBytes*claimLife.Seconds()) / bytesGiB
	return &Calls{
		PerSecond: l.ModelCalls, DiskGB: l.ModelCalls * perCall, Fit: l.DiskGB * usableDisk / perCall,
		MemoryMB: min(l.ModelCalls*holdLife.Seconds(), maxHolds) * holdBytes / 1e6,
	}
}

// disk returns the size of each disk, which is that of the load unless the calls need more, and a note for the bill.
func (l Load) disk() (gb float64, note string) {
	if c := l.calls(); c != nil && c.PerSecond > c.Fit {
		gb = math.Ceil(c.DiskGB / usableDisk)
		return gb, fmt.Sprintf("gp3; the model calls need %.0f GiB on each node instead of %.0f", gb, l.DiskGB)
	}
	return l.DiskGB, "gp3"
}

// checkCalls returns an error if the model calls alone use up a node. Further nodes do not help, because each stores all calls.
func (l Load) checkCalls() error {
	if most := VCPUs * (1 - l.Headroom) * 1e6 / callMicros; l.ModelCalls >= most {
		return fmt.Errorf("no cluster of t3.medium instances can carry %.0f model calls per second, because each node stores all of "+
			"them; the limit is about %.0f: use larger instances", l.ModelCalls, most)
	}
	return nil
}
