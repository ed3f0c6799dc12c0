package cost

// Measured are the costs of a decision that the estimate assumes.
type Measured struct {
	// CPUAlone is the CPU time of a consume call on a node without peers, in µs, from the
	// socket to the disk.
	CPUAlone float64
	// CPUOfThree is the same for three nodes together, which share the calls and merge each
	// other's rows.
	CPUOfThree float64
	// RowBytes is the size of a changed row on the network, per peer.
	RowBytes float64
	// MergeMicros is the CPU time of a peer for such a row, and MessageMicros that of both nodes for a message, among twelve nodes.
	MergeMicros   float64
	MessageMicros float64
}

// Measure returns results of the benchmarks consume, sync and growth on an AMD EPYC. They are
// defaults of a command, so a run on another machine must not change them.
func Measure() Measured {
	return Measured{CPUAlone: 13.7, CPUOfThree: 22.3, RowBytes: 32.1, MergeMicros: 4.9, MessageMicros: 70}
}

// CPU returns the CPU time of all nodes for one decision: of a single node for one zone,
// otherwise of three nodes in three zones.
func (m Measured) CPU(zones int) float64 {
	if zones == 1 {
		return m.CPUAlone
	}
	return m.CPUOfThree
}
