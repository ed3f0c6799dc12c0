package membership

import (
	"os"
	"strings"
)

// SnapshotAddresses returns the gossip addresses in Serf's snapshot of a data directory. Releases
// up to 0.7.0 kept no address book, so for a node without --join, only that file names the other
// members. Those releases wrote a line "alive: NAME ADDRESS" whenever a member joined.
func SnapshotAddresses(dataDir string) (addrs []string) {
	text, _ := os.ReadFile(snapshotFile(dataDir)) // a node that has never had peers has no snapshot
	last := make(map[string]string)
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) == 3 && fields[0] == "alive:" {
			last[fields[1]] = fields[2]
		}
	}
	for _, addr := range last {
		addrs = append(addrs, addr)
	}
	return addrs
}
