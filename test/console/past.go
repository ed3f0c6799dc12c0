package console

import (
	"math"
	"path/filepath"
	"time"

	"github.com/openclaw/clawd/internal/cluster/traffic"
)

// plantPast gives a node three weeks of calls under the policy paid, which end two hours ago.
func plantPast(dataDir string) error {
	const weeks = 3 * 7 * 24 * time.Hour
	now := time.Now()
	history := traffic.New(filepath.Join(dataDir, traffic.DirName), now.UnixMilli())
	for age := weeks; age >= 2*time.Hour; age -= 4 * time.Hour {
		calls := uint64(4000 + 3000*math.Sin(2*math.Pi*age.Hours()/24))
		series := traffic.Series{Tenant: "default", Kind: traffic.Policy, Name: "paid"}
		history.Add(now.Add(-age).UnixMilli(), &series, &traffic.Counts{Allowed: calls, Denied: calls / 20, AllowedTokens: 30 * calls})
		if err := history.Close(); err != nil {
			return err
		}
	}
	return nil
}
