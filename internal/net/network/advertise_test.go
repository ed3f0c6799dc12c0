package network

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestTheAdvertisedAddress(t *testing.T) {
	// A star marks the device with the default route.
	for machine, want := range map[string]string{
		"lo=127.0.0.1 docker0=172.17.0.1 *eth0=100.64.1.5": "100.64.1.5",
		"docker0=172.17.0.1 *eth0=203.0.113.5":             "203.0.113.5",
		"*eth0=203.0.113.5 eth1=10.0.0.5":                  "10.0.0.5",
		"wg0=10.9.0.1 *eth0=192.168.1.5":                   "192.168.1.5",
		"tailscale0=100.100.1.1 *eth0=203.0.113.5":         "203.0.113.5",
		"docker0=172.17.0.1 *br-lan=192.168.1.5":           "192.168.1.5",
		"docker0=172.17.0.1 eth0=2001:db8::5 eth0=fe80::1": "2001:db8::5",
		"lo=::1 lo=127.0.0.1 docker0=172.17.0.1":           "172.17.0.1",
		"lo=::1 lo=127.0.0.1 eth0=169.254.1.1":             "127.0.0.1",
	} {
		var list []candidate
		for entry := range strings.FieldsSeq(machine) {
			device, ip, _ := strings.Cut(entry, "=")
			device, routed := strings.CutPrefix(device, "*")
			list = append(list, candidate{netip.MustParseAddr(ip), device, routed})
		}
		if got := reachable(list).String(); got != want {
			t.Errorf("%s: got %s, want %s", machine, got, want)
		}
	}
}

func TestDefaultRoutes(t *testing.T) {
	const table = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n" +
		"eth0\t00000000\t01014064\t0003\t0\t0\t0\t00000000\t0\t0\t0\n" +
		"tun0\t00000000\t0100080A\t0003\t0\t0\t0\t00000080\t0\t0\t0\n" +
		"docker0\t000011AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n"
	if got := defaultRoutes(table); !slices.Equal(got, []string{"eth0"}) {
		t.Errorf("got %q", got)
	}
}
