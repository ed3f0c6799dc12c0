//go:build system && root

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/netns"
	"github.com/openclaw/clawd/test/process"
)

// behindNAT gives a host a private address, which the node would announce by itself, and forwards
// a public address to it. The other hosts reach only the public address.
const behindNAT = `set -e; PATH=$PATH:/usr/sbin
ip link add lan type veth peer name router
ip addr add 192.168.0.5/24 dev lan
ip link set lan up
ip link set router up
ip route add default dev lan
nft -f - <<END
table ip nat {
	chain in { type nat hook prerouting priority -100; ip daddr $1 dnat to 192.168.0.5; }
}
END`

// startRegion starts a node with a certificate, and with the settings of the guide to regions.
func startRegion(t *testing.T, host *netns.Host, dir string) *client.Client {
	t.Helper()
	must(t, host.Run("sh", "-c", behindNAT, "sh", host.Addr.String()))
	page, err := os.ReadFile("../../docs/operate/regions.md")
	must(t, err)
	_, settings, _ := strings.Cut(string(page), "```yaml\n")
	settings, _, _ = strings.Cut(settings, "```")
	settings = strings.NewReplacer(": 203.0.113.3", ": "+host.Addr.String(), "203.0.113.", "10.77.0.").Replace(settings)
	base := filepath.Join(dir, host.Name)
	must(t, os.WriteFile(base+".yaml", []byte(settings), 0o600))
	binary := runIn(t, dir, "ca", "issue", host.Name, "--out", dir)
	caller := &http.Client{Transport: &http.Transport{DialContext: host.Dial}}
	p, err := host.Start(process.Command{Dir: dir, Log: base + ".log", HTTP: caller, Argv: []string{
		binary, "serve", "--config", base + ".yaml", "--name", host.Name, "--data-dir", base, "--gossip-key-file", "gossip.key",
		"--peer-ca-file", "clawd-ca/ca.crt", "--peer-cert-file", base + ".crt", "--peer-key-file", base + ".key",
	}})
	must(t, err)
	t.Cleanup(func() { must(t, p.Kill()) })
	must(t, p.WaitReady(within(t, patience), "http://127.0.0.1:8080"))
	c, err := client.New("http://127.0.0.1:8080", client.Options{HTTPClient: caller, MaxRetries: -1, Timeout: patience})
	must(t, err)
	return c
}

func runIn(t *testing.T, dir string, args ...string) (binary string) {
	t.Helper()
	binary, err := cluster.Binary()
	must(t, err)
	cmd := exec.CommandContext(t.Context(), binary, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("clawd %v: %v: %s", args, err, out)
	}
	return binary
}

func TestRegionsBehindNAT(t *testing.T) {
	t.Parallel()
	link, dir := netns.NewWire(1), t.TempDir()
	t.Cleanup(func() { must(t, link.Close()) })
	runIn(t, dir, "ca", "init")
	must(t, os.WriteFile(filepath.Join(dir, "gossip.key"), []byte(strings.Repeat("test", 8)), 0o600))
	var hosts []*netns.Host
	for _, name := range []string{"us", "eu", "ap"} {
		host, err := link.Host(name)
		must(t, err)
		hosts = append(hosts, host)
	}
	far := netns.Link{Delay: 80 * time.Millisecond}
	link.SetAll(far)
	us := startRegion(t, hosts[0], dir)
	startRegion(t, hosts[1], dir)
	ap := startRegion(t, hosts[2], dir)
	ctx := within(t, patience)
	write := func(c *client.Client, replicas string) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := c.KV.WithReplicas(replicas).Put(ctx, "key", []byte("1"), client.PutOptions{})
			return err
		}
	}
	must(t, cluster.Until(ctx, write(us, "3")))

	for _, other := range []string{"us", "eu"} {
		must(t, errors.Join(link.Set("ap", other, netns.Link{Loss: 1}), link.Set(other, "ap", netns.Link{Loss: 1})))
	}
	for _, c := range []*client.Client{us, ap} {
		_, err := c.Agents.Consume(ctx, "ada", 10)
		must(t, err)
	}
	must(t, write(us, "majority")(ctx))
	if err := write(ap, "majority")(ctx); !errors.Is(err, client.ErrUnavailable) {
		t.Errorf("a write to a majority in the region that is cut off: %v", err)
	}

	link.SetAll(far)
	must(t, cluster.Until(ctx, func(ctx context.Context) error {
		if agent, err := us.Agents.Get(ctx, "ada"); err != nil || agent.Consumed != 20 {
			return errors.Join(fmt.Errorf("%d of 20 tokens are counted", agent.Consumed), err)
		}
		return nil
	}))
}
