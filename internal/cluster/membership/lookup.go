package membership

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"

	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/internal/platform/report"
)

var errNoMember = errors.New("this process only reads the list of members")

// Lookup returns the members that the node at a gossip address takes for alive, and does not become one of them. It begins a join with
// an empty list of its own, and refuses the list of the other node after reading it.
func Lookup(ctx context.Context, network network.Network, cluster string, key []byte, addr string) ([]Member, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	reader := &listReader{cluster: ClusterHash(cluster)}
	conf := memberlist.DefaultLANConfig()
	conf.Name = "lookup"
	conf.Label = cluster
	conf.SecretKey = key
	conf.TCPTimeout = 3 * time.Second
	conf.ProbeInterval = 0
	conf.PushPullInterval = 0
	conf.GossipInterval = 0
	conf.DelegateProtocolMin, conf.DelegateProtocolMax = serf.ProtocolVersionMin, serf.ProtocolVersionMax
	conf.DelegateProtocolVersion = serf.DefaultConfig().ProtocolVersion
	conf.Transport, conf.Logger = dialOnly{&Transport{network: network, dialing: ctx}}, log.New(io.Discard, "", 0)
	conf.Merge, conf.Alive = reader, reader
	list, err := memberlist.Create(conf)
	if err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	_, err = list.Join([]string{addr})
	if reader.read {
		err = nil
	} else if err != nil {
		err = noAnswerError{report.OneLine(err)}
	}
	return reader.members, errors.Join(err, list.Shutdown())
}

// listReader keeps the list of a join, and accepts no member.
type listReader struct {
	cluster string
	read    bool
	members []Member
}

// NotifyAlive implements memberlist.AliveDelegate. It also refuses the own node, which therefore is in no list.
func (*listReader) NotifyAlive(*memberlist.Node) error { return errNoMember }

// NotifyMerge implements memberlist.MergeDelegate.
func (r *listReader) NotifyMerge(nodes []*memberlist.Node) error {
	r.read = true
	for _, n := range nodes {
		if t, err := parseTags(decodeTags(n.Meta), r.cluster); err == nil && n.State <= memberlist.StateSuspect {
			r.members = append(r.members, Member{
				Node: t.Node, Name: n.Name, Run: t.Run, ClusterID: t.ClusterID, Peer: t.Peer, Gossip: n.Address(),
				Version: t.Version, Revision: t.Revision,
			})
		}
	}
	return errNoMember
}

// dialOnly is a transport without sockets of its own.
type dialOnly struct{ *Transport }

// DialAddressTimeout returns a connection that ends with the lookup, so that a node can stop while
// a suspended member keeps the connection open.
func (d dialOnly) DialAddressTimeout(addr memberlist.Address, timeout time.Duration) (net.Conn, error) {
	conn, err := d.Transport.DialAddressTimeout(addr, timeout)
	if err == nil {
		context.AfterFunc(d.dialing, func() { _ = conn.Close() })
	}
	return conn, err
}

func (dialOnly) FinalAdvertiseAddr(string, int) (net.IP, int, error) { return net.IPv4zero, 0, nil }
func (dialOnly) Shutdown() error                                     { return nil }

// decodeTags reads the metadata of a member as Serf writes it: a marker, and a map in MessagePack. It returns nil for other bytes.
func decodeTags(meta []byte) (tags map[string]string) {
	const marker = 255
	if len(meta) == 0 || meta[0] != marker || codec.NewDecoderBytes(meta[1:], &codec.MsgpackHandle{}).Decode(&tags) != nil {
		return nil
	}
	return tags
}
