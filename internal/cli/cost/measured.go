package cost

import (
	_ "embed" // measured.json
	"encoding/json"
	"sync"
)

//go:embed measured.json
var measured []byte

// Measured are the benchmark results of clawd. `make generate` updates them; they are part of the
// binary.
type Measured struct {
	// CPUAlone is the CPU time of a consume call on a node without peers, in µs, from the
	// socket to the disk.
	CPUAlone float64 `json:"cpu_us_alone"`
	// CPUOfThree is the same for three nodes together, which share the calls and merge each
	// other's rows.
	CPUOfThree float64 `json:"cpu_us_of_three"`
	// RowBytes is the size of a changed row on the network, per peer.
	RowBytes float64 `json:"row_bytes"`
	// MergeMicros is the CPU time of a peer for such a row, and MessageMicros that of both nodes for a message, among twelve nodes.
	MergeMicros   float64 `json:"merge_us"`
	MessageMicros float64 `json:"message_us"`
	Commit        string  `json:"commit"`
	Date          string  `json:"date"`
}

// Measure returns the benchmark results.
var Measure = sync.OnceValue(func() (m Measured) {
	if err := json.Unmarshal(measured, &m); err != nil {
		panic("cost: measured.json: " + err.Error()) // it is part of this package
	}
	return m
})

// CPU returns the CPU time of all nodes for one decision: of a single node for one zone,
// otherwise of three nodes in three zones.
func (m Measured) CPU(zones int) float64 {
	if zones == 1 {
		return m.CPUAlone
	}
	return m.CPUOfThree
}
