package cost

import "math"

const (
	hoursDay   = 24.0
	hoursMonth = 730.0
	bytesGB    = 1e9
)

// Bill is the estimated need and cost of a load.
type Bill struct {
	Instances    int     `json:"instances"`
	Why          string  `json:"instances_because"`
	NodeCapacity float64 `json:"node_capacity_rps"`     // with the headroom
	BaselineRPS  float64 `json:"node_baseline_rps"`     // permanently, within CPU credits
	Utilisation  float64 `json:"mean_cpu_utilisation"`  // average of all CPUs, 0..1
	SurgeLoad    float64 `json:"surge_cpu_utilisation"` // without the largest zone
	Mean         float64 `json:"mean_rps"`
	Lines        []Line  `json:"lines"`
	PerDay       float64 `json:"per_day"`
	PerMillion   float64 `json:"per_million"`
	Others       []Other `json:"others"`
}

// Line is one item of the bill.
type Line struct {
	Name   string  `json:"name"`
	PerDay float64 `json:"per_day"`
	Note   string  `json:"note"`
}

// Estimate computes the bill. Both arguments must be valid.
func Estimate(l Load, p Prices) Bill {
	l = l.WithDefaults()
	b := Bill{Mean: l.Mean()}
	vcpu := l.CPUMicros / 1e6 // CPU seconds per decision
	b.NodeCapacity = VCPUs * (1 - l.Headroom) / vcpu
	b.BaselineRPS = VCPUs * Baseline / vcpu
	b.Instances, b.Why = instances(l, b.NodeCapacity)
	n := float64(b.Instances)
	b.Utilisation = b.Mean * vcpu / (n * VCPUs)
	b.SurgeLoad = l.Surge * vcpu / (remaining(b.Instances, l.Zones) * VCPUs)

	rows := n * math.Min(l.Agents/FlushSeconds, b.Mean/n) // rows per second that all nodes send
	peers := n * float64(l.Zones-1) / float64(l.Zones)    // number of peers of a node in other zones
	syncGB := rows * l.RowBytes * peers * 3600 * hoursDay / bytesGB
	callGB := b.Mean * l.RequestBytes * 3600 * hoursDay / bytesGB
	b.Lines = []Line{
		{"instances", n * p.Instance * hoursDay, "t3.medium, on demand"},
		{"CPU above the baseline", credits(b.Mean*vcpu, n) * p.CPUCredits * hoursDay, "unlimited credits: daily average above 20 % of each vCPU"},
		{"disks", n * l.DiskGB * p.DiskGBMonth * hoursDay / hoursMonth, "gp3"},
		{
			"load balancer", (p.Balancer + p.NLCU*callGB/hoursDay/nlcuGB) * hoursDay,
			"network load balancer; capacity units for the bytes of persistent connections",
		},
		{"calls between zones", callGB * float64(l.Zones-1) / float64(l.Zones) * p.ZoneGB, "the load balancer uses all zones equally"},
		{"synchronisation between zones", syncGB * p.ZoneGB, "changed rows, sent to every peer"},
	}
	for _, line := range b.Lines {
		b.PerDay += line.PerDay
	}
	b.PerMillion = b.PerDay / (b.Mean * 86400 / 1e6)
	const disks, rowsSent = 2, 5 // items that a service with a cache does not need
	b.Others = alternatives(b.Mean, b.PerDay-b.Lines[disks].PerDay-b.Lines[rowsSent].PerDay)
	return b
}

// credits returns the vCPUs used above the baseline, averaged over a day, in which earned and
// spent credits balance.
func credits(used, n float64) float64 { return math.Max(0, used-n*VCPUs*Baseline) }

// instances returns the number of nodes that handle the peak load after the failure of a zone,
// at least one per zone.
func instances(l Load, capacity float64) (n int, why string) {
	n = l.Zones
	why = "one per zone"
	for remaining(n, l.Zones)*capacity < l.Surge {
		n++
		why = "the peak load without one zone"
		if l.Zones == 1 {
			why = "the peak load"
		}
	}
	return n, why
}

// remaining returns the number of nodes without the largest zone. A single zone is assumed not
// to fail.
func remaining(n, zones int) float64 {
	if zones == 1 {
		return float64(n)
	}
	return float64(n - (n+zones-1)/zones)
}
