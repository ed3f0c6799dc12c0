package sim

import "testing"

// BenchmarkSchedule runs the schedules of the first seeds, as `make sim` does.
func BenchmarkSchedule(b *testing.B) {
	b.ReportAllocs()
	var tally Tally
	for i := range b.N {
		res := Run(NewPlan(uint64(i%500+1)), Options{})
		tally.Merge(&res.Tally)
	}
	b.ReportMetric(float64(tally.Pages)/float64(b.N), "pages/op")
}
