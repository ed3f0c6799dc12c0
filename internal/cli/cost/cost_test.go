package cost

import (
	"math"
	"strings"
	"testing"
)

func near(a, b float64) bool { return math.Abs(a-b) <= 1e-9*math.Max(1, math.Abs(b)) }

// A day calculated by hand: 1000 decisions a second, no peak, one zone, 20 µs per decision.
func TestEstimateByHand(t *testing.T) {
	l := Load{RPS: 1000, Zones: 1, Agents: 100, DiskGB: 10, Headroom: 0.5, CPUMicros: 20, RequestBytes: 1000, RowBytes: 50}
	p := Prices{Instance: 1, CPUCredits: 2, DiskGBMonth: 73, Balancer: 3, NLCU: 5, ZoneGB: 7, NAT: 11, Address: 13, MetricMonth: 730, AlarmMonth: 73, S3GBMonth: 730}
	b := estimate(t, l, p)
	if b.Instances != 1 || !near(b.NodeCapacity, 50_000) || !near(b.BaselineRPS, 20_000) || !near(b.Mean, 1000) {
		t.Fatalf("got %+v", b)
	}
	// 1000 × 20 µs = 0.02 of 2 vCPUs, which is below the baseline of 0.4.
	if !near(b.Utilisation, 0.01) {
		t.Errorf("utilisation %v", b.Utilisation)
	}
	// 86.4 GB a day are 3.6 load balancer capacity units.
	want := map[string]float64{
		"instances": 24, "CPU above the baseline": 0, "disks": 10 * 73 * 24 / 730.0, "load balancer": (3 + 5*3.6) * 24,
		"calls between zones": 0, "synchronisation between zones": 0,
		"system disks": 8 * 2.4, "NAT gateway": 11 * 24, "public addresses": 2 * 13 * 24, "CloudWatch": 7*24 + 5*2.4, "backups": 16.8 * 24,
	}
	sum := 0.0
	for _, line := range b.Lines {
		if !near(line.PerDay, want[line.Name]) {
			t.Errorf("%s: %v, want %v", line.Name, line.PerDay, want[line.Name])
		}
		sum += want[line.Name]
	}
	if !near(b.PerDay, sum) || !near(b.PerMillion, sum/86.4) {
		t.Errorf("%v a day, %v a million", b.PerDay, b.PerMillion)
	}
}

func TestTrafficBetweenThreeZones(t *testing.T) {
	l := Load{RPS: 3000, Zones: 3, Agents: 100, CPUMicros: 20, RequestBytes: 1000, RowBytes: 50}
	b := estimate(t, l, Prices{ZoneGB: 1})
	// 100 agents change at most 1000 rows a second on each of the 3 nodes, which sends them to 2
	// peers in other zones.
	rows := 3 * 1000.0
	if got, want := lineOf(t, b, "synchronisation between zones"), rows*50*2*86400/1e9; !near(got, want) {
		t.Errorf("synchronisation %v, want %v", got, want)
	}
	if got, want := lineOf(t, b, "calls between zones"), 3000*1000*86400/1e9*2/3; !near(got, want) {
		t.Errorf("calls %v, want %v", got, want)
	}
	l.Agents = 1 // ten rows a second and node, however busy
	if got, want := lineOf(t, estimate(t, l, Prices{ZoneGB: 1}), "synchronisation between zones"), 30.0*50*2*86400/1e9; !near(got, want) {
		t.Errorf("of one agent %v, want %v", got, want)
	}
}

func lineOf(t *testing.T, b Bill, name string) float64 {
	t.Helper()
	for _, l := range b.Lines {
		if l.Name == name {
			return l.PerDay
		}
	}
	t.Fatalf("no line %q", name)
	return 0
}

func estimate(t *testing.T, l Load, p Prices) Bill {
	t.Helper()
	b, err := Estimate(l, p)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// A node decides 100 calls per second. At such rates, merging takes a few per cent of that.
func TestInstancesHandlePeakWithoutOneZone(t *testing.T) {
	for _, c := range []struct {
		surge float64
		zones int
		want  int
	}{
		{1, 3, 3}, {200, 3, 3}, {201, 3, 5}, {300, 3, 5}, {301, 3, 6}, {390, 3, 6}, {401, 3, 8}, {100, 1, 1}, {101, 1, 2}, {100, 2, 2}, {101, 2, 4},
	} {
		n, why, err := instances(Load{Surge: c.surge, Zones: c.zones, Agents: 1, Headroom: 0.5, CPUMicros: 10_000})
		if n != c.want || err != nil {
			t.Errorf("surge %v over %d zones: %d, %v; want %d", c.surge, c.zones, n, err, c.want)
		}
		if (n == c.zones) != (why == "one per zone") {
			t.Errorf("surge %v over %d zones: %d because of %s", c.surge, c.zones, n, why)
		}
	}
}

func TestEachFurtherNodeMergesEveryRow(t *testing.T) {
	l, m := Load{Zones: 3, Agents: 1e6, CPUMicros: 20}, Measure()
	want := (50_000*(20+9*m.MergeMicros) + (12*11-3*2)*10*m.MessageMicros) / 1e6
	if got := l.processors(12, 50_000); !near(got, want) {
		t.Errorf("12 nodes need %v processors for 50,000 decisions per second, want %v", got, want)
	}
	if b, err := Estimate(Load{RPS: 1e6, Agents: 1e6}, ListPrices()); err == nil {
		t.Errorf("a million decisions per second: %d nodes", b.Instances)
	}
}

func TestMoreAgentsNeedMoreCPUTime(t *testing.T) {
	m := Measure()
	for zones, factor := range map[int]float64{1: m.MillionAlone, 3: m.MillionOfThree} {
		usage := func(agents, cpuMicros float64) float64 {
			return estimate(t, Load{RPS: 10_000, Zones: zones, Agents: agents, CPUMicros: cpuMicros}, ListPrices()).Utilisation
		}
		few := usage(10_000, 0)
		for agents, want := range map[float64]float64{100: 1, 100_000: (1 + factor) / 2, 1e6: factor} {
			if got := usage(agents, 0) / few; !near(got, want) {
				t.Errorf("in %d zones, %v agents take %v times the CPU time of 10,000, want %v", zones, agents, got, want)
			}
		}
		if usage(1e6, 20) != usage(10_000, 20) {
			t.Errorf("in %d zones, the number of agents changes a CPU time that the user has measured", zones)
		}
	}
}

// Only the load above the baseline is billed.
func TestCreditsAboveBaselineAreBilled(t *testing.T) {
	p := Prices{CPUCredits: 0.05}
	at := func(rps float64) float64 {
		return lineOf(t, estimate(t, Load{RPS: rps, Zones: 1, CPUMicros: 10, Headroom: 0.01}, p), "CPU above the baseline")
	}
	if got := at(40_000); got != 0 {
		t.Errorf("at the baseline: %v", got)
	}
	if got, want := at(140_000), 1.0*0.05*24; !near(got, want) {
		t.Errorf("one processor above: %v, want %v", got, want)
	}
}

func TestMeanIncludesPeakHours(t *testing.T) {
	if got := (Load{RPS: 10, Surge: 34, SurgeHours: 1}).Mean(); !near(got, 11) {
		t.Errorf("got %v", got)
	}
}

func TestAllItemsHaveACost(t *testing.T) {
	for _, rps := range []float64{0.001, 1, 29, 1e4, 3e4} {
		for zones := 1; zones <= 6; zones++ {
			b := estimate(t, Load{RPS: rps, Surge: 3 * rps, Zones: zones}, ListPrices())
			for _, l := range b.Lines {
				if !(l.PerDay >= 0) || math.IsInf(l.PerDay, 0) {
					t.Errorf("%v over %d: %s is %v", rps, zones, l.Name, l.PerDay)
				}
			}
			if b.PerDay < 24*0.0416*float64(zones) || b.SurgeLoad > 1 {
				t.Errorf("%v over %d: %v a day at %v", rps, zones, b.PerDay, b.SurgeLoad)
			}
		}
	}
}

func TestValidate(t *testing.T) {
	good := Load{RPS: 10}.WithDefaults()
	if err := good.Validate(); err != nil {
		t.Error(err)
	}
	for name, bad := range map[string]func(*Load){
		"rps":         func(l *Load) { l.RPS = -1 },
		"surge is":    func(l *Load) { l.Surge = 5 },
		"surge-hours": func(l *Load) { l.SurgeHours = 25 },
		"zones":       func(l *Load) { l.Zones = 7 },
		"headroom":    func(l *Load) { l.Headroom = 1 },
		"cpu-us":      func(l *Load) { l.CPUMicros = math.NaN() },
	} {
		l := good
		bad(&l)
		if err := l.Validate(); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if (Prices{Instance: -1}).Validate() == nil || (Prices{ZoneGB: math.NaN()}).Validate() == nil {
		t.Error("a price below nothing, or none")
	}
	if ListPrices().Validate() != nil {
		t.Error("the list prices")
	}
}
