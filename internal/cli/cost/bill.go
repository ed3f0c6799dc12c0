package cost

import (
	"fmt"
	"math"
)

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
	Mean         float64 `json:"mean_rps"`              // a metered call has one decision
	Calls        *Calls  `json:"model_calls,omitempty"`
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

// Estimate computes the bill. Both arguments must be valid. It returns an error if no cluster can carry the load.
func Estimate(l Load, p Prices) (b Bill, err error) {
	l = l.WithDefaults()
	if err := l.checkCalls(); err != nil {
		return Bill{}, err
	}
	if b.Instances, b.Why, err = instances(l); err != nil {
		return Bill{}, err
	}
	n, left := float64(b.Instances), remaining(b.Instances, l.Zones)
	b.Mean = l.Mean() + l.MeteredCalls
	b.NodeCapacity = l.capacity(left, 1-l.Headroom) / left
	b.BaselineRPS = l.capacity(n, Baseline) / n
	b.Utilisation = l.processors(n, l.Mean()) / (n * VCPUs)
	b.SurgeLoad = l.processors(left, l.Surge) / (left * VCPUs)

	rows := l.rows(n, l.Mean())
	peers := n * float64(l.Zones-1) / float64(l.Zones) // number of peers of a node in other zones
	syncGB := (rows*l.RowBytes + l.replicatedCallBytes()) * peers * 3600 * hoursDay / bytesGB
	callGB := (l.Mean()*l.RequestBytes + l.allCalls()*callBytes) * 3600 * hoursDay / bytesGB
	diskGB, diskNote := l.disk()
	b.Calls = l.calls()
	b.Lines = []Line{
		{"instances", n * p.Instance * hoursDay, "t3.medium, on demand"},
		{
			"CPU above the baseline", credits(l.processors(n, l.Mean()), n) * p.CPUCredits * hoursDay,
			"unlimited credits: daily average above 20 % of each vCPU",
		},
		{"disks", n * diskGB * p.DiskGBMonth * hoursDay / hoursMonth, diskNote},
		{
			"load balancer", (p.Balancer + p.NLCU*callGB/hoursDay/nlcuGB) * hoursDay,
			"network load balancer; capacity units for the bytes of persistent connections",
		},
		{"calls between zones", callGB * float64(l.Zones-1) / float64(l.Zones) * p.ZoneGB, "the load balancer uses all zones equally"},
		{"synchronisation between zones", syncGB * p.ZoneGB, "changed rows, sent to every peer"},
	}
	b.Lines = append(b.Lines, surroundings(n, l, p)...)
	backups := backupLine(l, p)
	b.Lines = append(b.Lines, backups)
	for _, line := range b.Lines {
		b.PerDay += line.PerDay
	}
	b.PerMillion = b.PerDay / (b.Mean * 86400 / 1e6)
	const disks, rowsSent = 2, 5 // items that a service with a cache does not need
	b.Others = alternatives(b.Mean, b.PerDay-b.Lines[disks].PerDay-b.Lines[rowsSent].PerDay-backups.PerDay)
	return b, nil
}

// What the Terraform quickstart creates with its defaults.
const (
	systemDiskGB    = 8
	instanceMetrics = 7
	alarmMetrics    = 5
	keptBackups     = 168
	// assumedBackupGB is the size of a backup without model calls. The load does not tell it.
	assumedBackupGB = 0.1
)

// surroundings returns the items of n instances that do not depend on their traffic.
func surroundings(n float64, l Load, p Prices) []Line {
	const day = hoursDay / hoursMonth
	return []Line{
		{"system disks", n * systemDiskGB * p.DiskGBMonth * day, "gp3"},
		{"NAT gateway", p.NAT * hoursDay, "one for all zones, without the traffic of sidecars to providers"},
		{"public addresses", float64(l.Zones+1) * p.Address * hoursDay, "the load balancer in each zone, and the NAT gateway"},
		{"CloudWatch", (n*instanceMetrics*p.MetricMonth + alarmMetrics*p.AlarmMonth) * day, "detailed monitoring and alarms"},
	}
}

func backupLine(l Load, p Prices) Line {
	each := assumedBackupGB
	if calls := l.calls(); calls != nil {
		each += calls.DiskGB
	}
	note := fmt.Sprintf("hourly for a week in S3, assuming %.1f GiB each", each)
	return Line{"backups", keptBackups * each * p.S3GBMonth * hoursDay / hoursMonth, note}
}

// credits returns the vCPUs used above the baseline, averaged over a day, in which earned and
// spent credits balance.
func credits(used, n float64) float64 { return math.Max(0, used-n*VCPUs*Baseline) }

// maxInstances is the largest cluster of full nodes that was measured.
const maxInstances = 48

// instances returns the number of nodes that handle the peak load after the failure of a zone,
// at least one per zone.
func instances(l Load) (n int, why string, err error) {
	var most float64
	why = "one per zone"
	for n = l.Zones; n <= maxInstances; n++ {
		capacity := l.capacity(remaining(n, l.Zones), 1-l.Headroom)
		if capacity >= l.Surge {
			return n, why, nil
		}
		most = max(most, capacity)
		why = "the peak load without one zone"
		if l.Zones == 1 {
			why = "the peak load"
		}
	}
	return 0, "", fmt.Errorf("no cluster of t3.medium instances can carry %.0f decisions per second, because each node merges the rows of "+
		"all others; the limit is about %.0f: add edge nodes, or use larger instances", l.Surge, most)
}

// remaining returns the number of nodes without the largest zone. A single zone is assumed not
// to fail.
func remaining(n, zones int) float64 {
	if zones == 1 {
		return float64(n)
	}
	return float64(n - (n+zones-1)/zones)
}
