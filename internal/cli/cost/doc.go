// Package cost estimates the cost of a clawd cluster on AWS: how many instances a load needs,
// and the cost of the instances, their disks, the load balancer and the traffic between zones.
// It only computes: it measures nothing and calls no service. measured.go contains the
// results of benchmarks, and comments state the source of each price. docs/operate/cost.md
// explains the estimate; tools/costpage generates its figures.
package cost
