package cost

import "math"

// Measured are the costs of a decision that the estimate assumes.
type Measured struct {
	// CPUAlone is the CPU time of a consume call on a node without peers, in µs, from the
	// socket to the disk.
	CPUAlone float64
	// CPUOfThree is the same for three nodes together, which share the calls and merge each
	// other's rows.
	CPUOfThree float64
	// MillionAlone and MillionOfThree are the factors by which those two times grow with a million
	// agents instead of 10,000. Nearly each call then changes a row that the disk must store by itself.
	MillionAlone, MillionOfThree float64
	// RowBytes is the size of a changed row on the network, per peer.
	RowBytes float64
	// MergeMicros is the CPU time of a peer for such a row, and MessageMicros that of both nodes for a message, among twelve nodes.
	MergeMicros   float64
	MessageMicros float64
}

// Measure returns results of the benchmarks consume, million, million3, sync and growth on an AMD
// EPYC. They are defaults of a command, so a run on another machine must not change them.
func Measure() Measured {
	return Measured{CPUAlone: 13.7, CPUOfThree: 22.3, MillionAlone: 1.7, MillionOfThree: 2.9, RowBytes: 32.1, MergeMicros: 4.9, MessageMicros: 70}
}

// The numbers of agents with which the CPU times were measured.
const fewAgents, manyAgents = 10_000, 1_000_000

// CPU returns the CPU time of all nodes for one decision: of a single node for one zone,
// otherwise of three nodes in three zones. Beyond fewAgents, each tenfold increase of the agents
// adds the same time.
func (m Measured) CPU(zones int, agents float64) float64 {
	few, factor := m.CPUOfThree, m.MillionOfThree
	if zones == 1 {
		few, factor = m.CPUAlone, m.MillionAlone
	}
	if agents > fewAgents {
		return few * (1 + (factor-1)*math.Log(agents/fewAgents)/math.Log(manyAgents/fewAgents))
	}
	return few
}
