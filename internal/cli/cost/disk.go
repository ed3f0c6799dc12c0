package cost

import (
	"math"
	"time"
)

// These constants say how many bytes a full node stores for calls, and for how long. They assume
// compacted tables, short names, and the formats of a new cluster. bench/aged compares their sum
// with real stores.
const (
	// eventBytes are the usage event of a call and its effects on budgets.
	eventBytes, eventLife = 115, 48 * time.Hour
	// shortBytes are its ended hold, and the idempotency key that a client or a sidecar makes up.
	shortBytes, shortLife = 730, 10 * time.Minute
	// ownKeyBytes are an idempotency key that the program states, with its response.
	ownKeyBytes, ownKeyLife = 210, 24 * time.Hour
	// uncollected includes the keys that have expired, and that the node has not found yet. It finds
	// expired events within minutes, because they sort by time.
	uncollected = 1.125

	// A bill has a sum for each day on which an agent calls a model, and a detail for each part of that day.
	sumBytes, sumDays       = 33, 400
	detailBytes, detailDays = 27, 100
	// A new sum or detail also has rows of each node that has counted in it.
	rowBytes, rowDays = 65, 1.25
	// agentBytes are the assignment and the buckets of an agent.
	agentBytes = 300

	// uncompacted includes the upper levels of the store, each with a tenth of the size of the next.
	uncompacted = 1.11
	// fixedGiB are the logs, the newest tables and the ballast.
	fixedGiB = 0.3
	// usableDisk is the fraction of a disk that can fill before a node reports that it runs out of space.
	usableDisk = 0.9

	bytesGiB = 1 << 30
)

// dayParts are the 37 parts of a day that have details of their own; see rating.Slot.
var dayParts = []struct {
	count  float64
	length time.Duration
}{{12, time.Hour}, {3, 45 * time.Minute}, {17, 30 * time.Minute}, {5, 15 * time.Minute}}

// recordsGiB returns the disk that the records of single calls take.
func (l Load) recordsGiB() float64 {
	events := l.allCalls() * eventBytes * eventLife.Seconds()
	keys := l.allCalls() * shortBytes * shortLife.Seconds()
	if l.OwnKeys {
		keys += l.MeteredCalls * ownKeyBytes * ownKeyLife.Seconds()
	}
	return (events + keys*uncollected) * uncompacted / bytesGiB
}

// billsGiB returns the disk that the bills take after 400 days.
func (l Load) billsGiB() float64 {
	nodes := float64(l.Zones)
	sums, details := l.sumsPerDay(l.allCalls())
	sumsOfNode, detailsOfNode := l.sumsPerDay(l.allCalls() / nodes)
	bytes := sums*sumBytes*sumDays + details*detailBytes*detailDays
	bytes += nodes*(sumsOfNode+detailsOfNode)*rowBytes*rowDays + l.Agents*agentBytes
	return bytes * uncompacted / bytesGiB
}

// sumsPerDay returns the sums and the details that some calls per second begin. It takes the worst
// case, in which all agents call equally often, at random times.
func (l Load) sumsPerDay(calls float64) (sums, details float64) {
	callersIn := func(period time.Duration) float64 { return -l.Agents * math.Expm1(-calls*period.Seconds()/l.Agents) }
	for _, part := range dayParts {
		details += part.count * callersIn(part.length)
	}
	return callersIn(24 * time.Hour), details
}

func (l Load) filledGiB() float64 { return l.recordsGiB() + l.billsGiB() + fixedGiB }

// fittingCalls returns the calls per second for which the disk lasts, with the same agents and kinds of calls.
func (l Load) fittingCalls() float64 {
	const farTooMany = 1e9
	return highest(farTooMany, func(calls float64) bool {
		other := l
		other.ModelCalls *= calls / l.allCalls()
		other.MeteredCalls *= calls / l.allCalls()
		return other.filledGiB() <= l.DiskGB*usableDisk
	})
}
