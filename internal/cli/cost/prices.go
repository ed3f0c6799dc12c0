package cost

import (
	"errors"
	"fmt"
)

// Prices are AWS's list prices for us-east-1, Linux, on demand, in dollars.
type Prices struct {
	Instance    float64 // per hour
	CPUCredits  float64 // per vCPU hour above the baseline, with unlimited credits
	DiskGBMonth float64 // gp3, including 3000 IOPS and 125 MiB/s
	Balancer    float64 // per hour of a network load balancer
	NLCU        float64 // per hour of one of its capacity units
	ZoneGB      float64 // per GB between zones, billed on both sides
	NAT         float64 // per hour of a NAT gateway
	Address     float64 // per hour of a public IPv4 address
	MetricMonth float64 // of detailed monitoring in CloudWatch
	AlarmMonth  float64 // for each metric that an alarm reads
	S3GBMonth   float64
}

// PricesAsOf is the date of the list prices.
const PricesAsOf = "November 2026; verify them before you rely on them"

// ListPrices returns the published prices.
func ListPrices() Prices {
	return Prices{
		Instance: 0.0416, CPUCredits: 0.05, DiskGBMonth: 0.08, Balancer: 0.0225, NLCU: 0.006, ZoneGB: 0.02,
		NAT: 0.045, Address: 0.005, MetricMonth: 0.30, AlarmMonth: 0.10, S3GBMonth: 0.023,
	}
}

// Validate returns all errors in p.
func (p Prices) Validate() error {
	var errs []error
	for name, v := range map[string]float64{
		"price": p.Instance, "credit price": p.CPUCredits, "disk price": p.DiskGBMonth,
		"load balancer price": p.Balancer, "capacity unit price": p.NLCU, "traffic price": p.ZoneGB,
	} {
		if !(v >= 0 && v <= 1e6) {
			errs = append(errs, fmt.Errorf("%s is %v, want 0 to 1000000 dollars", name, v))
		}
	}
	return errors.Join(errs...)
}

// Properties of a t3.medium.
const (
	VCPUs = 2
	// Baseline is the fraction of each vCPU that the instance price includes. Usage above it,
	// averaged over a day, costs extra or is throttled.
	Baseline = 0.2
)

// nlcuGB is the traffic per hour that one capacity unit of a network load balancer includes.
const nlcuGB = 1.0

// Other is an alternative service for the same decisions.
type Other struct {
	Name       string  `json:"name"`
	PerMillion float64 `json:"per_million"`
	PerDay     float64 `json:"per_day"`
	Note       string  `json:"note"`
}

// alternatives returns the cost of the same decisions with other services, at list prices.
// serviceCost is the cost per day of instances, load balancer and their traffic.
func alternatives(mean, serviceCost float64) []Other {
	perDay := mean * 86400 / 1e6
	// Two cache nodes (one a replica in another zone), and a service that handles the same
	// HTTP requests as clawd on the same number of instances.
	cache := 24*2*elastiCacheHour + serviceCost
	list := []Other{
		{
			Name: "ElastiCache and your own service", PerDay: cache,
			Note: "2 × cache.t3.medium at $0.068/h, plus instances, load balancer and traffic as for clawd; you write the service",
		},
		{
			Name: "API Gateway, HTTP API throttling", PerDay: perDay * 1.00,
			Note: "$1.00 per million up to 300 million per month; limits routes, not agents",
		},
		{
			Name: "API Gateway, REST API usage plans", PerDay: perDay * 3.50, Note: "$3.50 per million up to 333 million per month; limits API keys",
		},
		{Name: "hosted Redis, billed per command", PerDay: perDay * 2 * 2.00, Note: "$0.20 per 100,000 commands, two commands per decision"},
	}
	for i := range list {
		list[i].PerMillion = list[i].PerDay / perDay
	}
	return list
}

const elastiCacheHour = 0.068
