package sim

// Invariant is an invariant with the functions that check it.
type Invariant struct {
	Invariant string // as in Violation
	Says      string
	Check     string // the functions that check it
}

// Invariants lists all invariants that the simulator checks. It does not check how far levels may differ on nodes that receive
// rows late (I7), nor time and memory (I12), which the fuzz tests and the benchmarks limit.
func Invariants() []Invariant { return invariants }

var invariants = []Invariant{
	{"I1", "a node has the newest version of each row that it was sent", "checkSlot"},
	{"I2", "if the version vector of a node covers a row, the node was sent the row, or what supersedes it", "checkCovered"},
	{"I3", "after quiescence, all nodes were sent the same rows, and their version vectors and digests are equal", "checkEqual, checkKnows, checkVectors, audit"},
	{"I4", "a node counts exactly what it was sent, each increment once; a flush writes exactly what was accepted", "checkStore, noteRow, opExplain"},
	{"I5", "a run and sequence number name one row only, a flush generation begins at its sequence number, and every row belongs to a real run", "noteEntry, noteRow, learnPage, checkIndex"},
	{"I6", "a register has the last value that its node was sent, and a deleted register stays deleted", "checkRegisters, noteRegister, getRegister"},
	{"I7", "a level is between −D and C, is below the central bucket only by what peers may be consuming, and is equal on nodes that receive the same rows at the same time", "opExplain, checkStarved, checkAgreement"},
	{"I8", "overshoot above one central bucket is at most what the node was not sent; a single node is exact", "checkAdmission, checkDenial, checkExact"},
	{"I10", "acknowledged reserve and sync consumption and registers survive a crash; a start charges at most one step too much, and only once", "checkAcknowledged, checkMarks"},
	{"I11", "a refund returns at most what was consumed and not yet refunded", "opRefund"},
	{"I12", "no input makes a node panic, and every damaged message is rejected", "runCatching, decoded"},
	{"I13", "idle keys leave no rows, and ended runs leave no vector entry or descriptor", "checkBounded"},
	{"I14", "nodes accept each other's messages; after the faults, three rounds make all nodes equal", "deliverPage, deliverPull, converge"},
	{"I15", "agents receive the tokens that they are entitled to: buckets fill in time, shares of failed peers are released, no call waits for ever", "checkFull, checkReleases, decided"},
	{"C5", "only the majority side releases the share of an unreachable peer", "checkReleases"},
	{"D4", "a usage row, or a row under a reserve mark, leaves its node after its fsync", "checkLeaving"},
	{"E2", "a register, and the response to its write, leave the node after its fsync", "wrote, checkLeaving"},
	{"E4", "a node that writes a register reads the value back, with a later version than all that it knew", "wrote, opKVPut"},
	{"E6", "a counter of the store is the sum of what its node was sent", "opKVIncrement, getCounter"},
	{"X4", "a usage event is billed once, and an idempotent call is charged once, by the winning claim; all callers receive the same response", "opUsage, recalled, kept, corrected, checkBilledOnce"},
	{"X5", "the sums of usage events and idempotent calls are those of the winning claims, on each disk and in total", "checkOwnBills, checkBills"},
	{"X11", "an event is corrected once, by any node, and then counts what the correction says", "opCorrect, checkCorrected"},
	{"X1", "after quiescence, the rows of all nodes contain the target charge of each hold", "checkHolds"},
	{"X2", "a node changes its rows for a hold by the change of its target charge, reports exactly that in the same flush, and responds with the state of the hold", "followHold, holdAnswer, noteSegment, checkTouched, checkOwnHolds"},
	{"X3", "a hold counts as open until it expires by the clock of the node, and not after", "checkGauge"},
	{"X8", "an agent has at most as many open holds per node as its policy allows", "hold"},
	{"X9", "nothing remains of holds that have ended and expired", "forgottenHolds"},
	{"X6", "a call under several limits is charged to all of them, or to none if one denies, and the response names a limit that denied", "checkSeveral, noteRow"},
	{"X10", "the remainder of a budget is its limit and carry, less the consumption of this period that the node was sent", "checkSeveral"},
	{"X7", "after quiescence, all nodes produce the same statement, and its days add up to the tiers of the whole month", "checkStatements, checkTiers"},
	{"A1", "a node sends consumption to its peers within seconds, whatever the state of its disk", "checkAnnounced"},
	{"index", "the by-seq index lists each row and register once, under its sequence number", "checkIndex"},
	{"calls", "a call fails only if the disk fails or is damaged", "failed, start, bootstrap, must"},
}

// says returns the text of an invariant.
func says(invariant string) string {
	for i := range invariants {
		if invariants[i].Invariant == invariant {
			return invariants[i].Says
		}
	}
	return ""
}
