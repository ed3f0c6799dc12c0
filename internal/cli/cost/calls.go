package cost

import (
	"fmt"
	"math"
	"time"
)

// What a call costs beside its disk. The traffic includes the headers of TCP/IP, and was counted on the
// loopback interface for 1,200 calls under a plan of three limits.
const (
	// callMicros is the CPU time of a hold and its settlement on each of three busy nodes. Up to
	// sharingRate calls a second, few calls share a flush and a push, so each adds loneCallMicros.
	//
	// The figures are for a 2 GHz Xeon, because a t3 is much slower than the EPYC of the published
	// benchmarks. On that Xeon, the part metered of bench/run gave 1,175 µs for three busy nodes of
	// release 0.9.0, and 2,224 µs at 500 calls a second. Beside that release in one run, this version
	// takes 0.74 and 0.84 times as long, which makes 290 and 620 µs for each node.
	callMicros, loneCallMicros, sharingRate = 290, 330, 500
	// callBytes are a reservation, its settlement and both responses on the network.
	callBytes = 2900
	// replicatedBytes are what a node sends to each peer for a call, and ownKeyReplicatedBytes what Load.OwnKeys adds.
	// The first is half of what the part metered counts for two peers at 500 calls a second, plus 30 bytes of headers.
	replicatedBytes, ownKeyReplicatedBytes = 500, 260

	// holdBytes are the memory of an ended hold, until a node has maxHolds of them.
	holdBytes, maxHolds            = 340, 1_000_000
	modelHoldLife, meteredHoldLife = 66 * time.Minute, 8 * time.Minute
)

// Calls is what the metered calls and the model calls of a load need on each node.
type Calls struct {
	PerSecond float64 `json:"per_second"`
	DiskGB    float64 `json:"disk_gb"`        // that they fill, with their bills
	BillsGB   float64 `json:"bills_gb"`       // after 400 days
	NeededGB  float64 `json:"needed_disk_gb"` // the size of a disk that has room for them
	MemoryMB  float64 `json:"memory_mb"`      // of their ended holds
	Fit       float64 `json:"fit_on_disk"`    // calls per second for which the disk of the load lasts
}

func (l Load) allCalls() float64 { return l.ModelCalls + l.MeteredCalls }

// calls returns the needs of the calls, or nil without any.
func (l Load) calls() *Calls {
	if l.allCalls() == 0 {
		return nil
	}
	holds := l.ModelCalls*modelHoldLife.Seconds() + l.MeteredCalls*meteredHoldLife.Seconds()
	return &Calls{
		PerSecond: l.allCalls(), DiskGB: l.filledGiB(), BillsGB: l.billsGiB(), NeededGB: math.Ceil(l.filledGiB() / usableDisk),
		Fit: math.Floor(l.fittingCalls()), MemoryMB: min(holds, maxHolds) * holdBytes / 1e6,
	}
}

// disk returns the size of each disk, which is that of the load unless the calls need more, and a note for the bill.
func (l Load) disk() (gb float64, note string) {
	if c := l.calls(); c != nil && c.NeededGB > l.DiskGB {
		return c.NeededGB, fmt.Sprintf("gp3; the calls need %.0f GiB on each node instead of %.0f", c.NeededGB, l.DiskGB)
	}
	return l.DiskGB, "gp3"
}

// replicatedCallBytes returns what a peer receives for the calls of one second.
func (l Load) replicatedCallBytes() float64 {
	bytes := l.allCalls() * replicatedBytes
	if l.OwnKeys {
		bytes += l.MeteredCalls * ownKeyReplicatedBytes
	}
	return bytes
}

// callProcessors returns how many vCPUs of each node some calls per second take.
func callProcessors(calls float64) float64 {
	return (calls*callMicros + min(calls, sharingRate)*loneCallMicros) / 1e6
}

// checkCalls returns an error if the calls alone use up a node. Further nodes do not help, because each stores all calls.
func (l Load) checkCalls() error {
	fits := func(calls float64) bool { return callProcessors(calls) < VCPUs*(1-l.Headroom) }
	if !fits(l.allCalls()) {
		most := highest(l.allCalls(), fits)
		return fmt.Errorf("no cluster of t3.medium instances can carry %.0f calls per second, because each node stores all of them; "+
			"the limit is about %.0f: divide the agents among at least %.0f clusters, or use larger instances",
			l.allCalls(), most, math.Floor(l.allCalls()/most)+1)
	}
	return nil
}
