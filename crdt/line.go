package crdt

// A line of a bill has five quantities: input tokens, cached input tokens, output tokens, reasoning
// tokens and requests. With a row for each, one call changes three to five rows of its day, and as
// many of its details. A line row has all five instead, in bit fields of the two counters of an
// ordinary row, so that storage, replication and repair need not know of it.
//
// The invariant is that no field ever overflows into its neighbour. Two rules ensure that:
//
//   - The key of a line row names a run, and only that run writes it. That run therefore knows the
//     whole total before it adds to it.
//   - The run adds an event only if all five sums still fit. Otherwise it uses the rows of single
//     quantities, as it does for every subtraction. A reader adds the rows of both kinds.
//
// Each field only grows, so the greater of two states of a counter is also the greater in each
// field, and Row.Join takes the maximum of each quantity.
//
// Suppose that A has billed 65,535 requests of one agent and model today, which fills that field.
// Its next event goes to the rows of input tokens, output tokens and requests. B has a line row of
// its own, and goes on using it. If both shared one key, each could add a last request without
// knowing of the other, and the carry would bill a reasoning token instead of 65,536 requests.

// The two highest bits of a meter say which table a usage row belongs to: the days, their details,
// or the parts of a day on which an agent has changed its team. The other bits say what it counts.
const (
	// MeterTables selects those two bits.
	MeterTables byte = 0xc0
	// LineMeter is the rest of the meter of a line row. That of a single quantity is 1 to 5.
	LineMeter byte = 0x20
)

// IsLineMeter reports whether a meter is that of a line row.
func IsLineMeter(meter byte) bool { return meter&^MeterTables == LineMeter }

// Line has the quantities of a bill's line, in the order of their meters.
type Line [5]uint64

// lineFields are the places of the quantities. A counter has 62 bits; see MaxCounter.
var lineFields = [len(Line{})]struct {
	inRefunded  bool
	shift, bits uint
}{
	{false, 31, 31}, // up to 2.1 billion input tokens
	{false, 0, 31},  // and as many cached ones
	{true, 38, 24},  // 16.7 million output tokens
	{true, 16, 22},  // 4.1 million reasoning tokens
	{true, 0, 16},   // 65,535 requests
}

// Line returns the quantities in the total of a line row.
func (t Total) Line() (line Line) {
	for i, field := range lineFields {
		counter := t.Consumed.Lo
		if field.inRefunded {
			counter = t.Refunded.Lo
		}
		line[i] = counter >> field.shift & (1<<field.bits - 1)
	}
	return line
}

// AddToLine returns what the counters of a line row with this total must grow by, so that it has
// further quantities. It reports false if one of the sums would not fit.
func (t Total) AddToLine(more Line) (d Delta, fits bool) {
	have := t.Line()
	for i, field := range lineFields {
		if room := 1<<field.bits - 1 - have[i]; more[i] > room {
			return Delta{}, false
		}
		if field.inRefunded {
			d.Refunded += more[i] << field.shift
		} else {
			d.Consumed += more[i] << field.shift
		}
	}
	return d, true
}

// Quantities returns what a usage row with a meter adds to each quantity of its line, and what it
// subtracts. A correction subtracts, and the row that it corrects may be one of another kind. It
// reports false for a meter that only a later version knows.
func (t Total) Quantities(meter byte) (added, subtracted Line, known bool) {
	if IsLineMeter(meter) {
		return t.Line(), subtracted, true
	}
	i := int(meter&^MeterTables) - 1
	if i < 0 || i >= len(added) {
		return added, subtracted, false
	}
	added[i] = t.Consumed.Sub(t.Refunded).Uint64()
	subtracted[i] = t.Refunded.Sub(t.Consumed).Uint64()
	return added, subtracted, true
}
