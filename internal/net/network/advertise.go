package network

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
)

// candidate is an address of this machine.
type candidate struct {
	ip           netip.Addr
	device       string
	defaultRoute bool // the device has one
}

// candidates lists the addresses of the devices that are up.
func candidates() ([]candidate, error) {
	devices, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	routes, _ := os.ReadFile("/proc/net/route") // other systems choose without routes
	routed := defaultRoutes(string(routes))
	var list []candidate
	for _, d := range devices {
		if d.Flags&net.FlagUp == 0 {
			continue
		}
		addrs, err := d.Addrs()
		if err != nil {
			return nil, err
		}
		for _, a := range addrs {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil {
				list = append(list, candidate{prefix.Addr().Unmap(), d.Name, slices.Contains(routed, d.Name)})
			}
		}
	}
	return list, nil
}

// defaultRoutes returns the devices with a default route in the routing table of Linux.
func defaultRoutes(table string) (devices []string) {
	const destination, mask = 1, 7
	for line := range strings.Lines(table) {
		if f := strings.Fields(line); len(f) > mask && f[destination] == "00000000" && f[mask] == "00000000" {
			devices = append(devices, f[0])
		}
	}
	return devices
}

// localDevices begin the names of devices that lead to the containers and virtual machines of this machine only.
var localDevices = []string{
	"docker", "br-", "podman", "cni", "flannel", "cali", "cilium", "kube-", "nodelocaldns", "veth", "virbr", "lxcbr", "lxdbr", "incusbr",
}

// sharedSpace is the range of carrier-grade NAT, which clouds also use for private networks.
var sharedSpace = netip.MustParsePrefix("100.64.0.0/10")

// score ranks an address by how likely other machines of a cluster reach it: private, public, local bridge, loopback. Among
// equals, IPv4 comes first, and then the default route. It is negative for an address that needs a zone.
func (c candidate) score() int {
	local := slices.ContainsFunc(localDevices, func(prefix string) bool { return strings.HasPrefix(c.device, prefix) })
	var score int
	switch {
	case c.ip.IsLoopback():
	case !c.ip.IsGlobalUnicast():
		return -1
	case local && !c.defaultRoute:
		score = 4
	case c.ip.IsPrivate(), c.defaultRoute && sharedSpace.Contains(c.ip):
		score = 12
	default:
		score = 8
	}
	if c.ip.Is4() {
		score += 2
	}
	if c.defaultRoute {
		score++
	}
	return score
}

// reachable returns the address that others most likely reach, or loopback if there is none.
func reachable(list []candidate) netip.Addr {
	best, score := netip.AddrFrom4([4]byte{127, 0, 0, 1}), -1
	for _, c := range list {
		if s := c.score(); s > score {
			best, score = c.ip, s
		}
	}
	return best
}
