package node

import (
	"context"
	"io"
	"path/filepath"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/traffic"
	"github.com/openclaw/clawd/internal/platform/task"
)

// openTraffic begins the history of calls. It is closed after the listeners, so it has the last call.
func (n *Node) openTraffic() {
	n.traffic = traffic.New(filepath.Join(n.options.DataDir, traffic.DirName), n.now().Wall)
	n.telemetry.Traffic = n.traffic
	n.cleanups.add("history of traffic", func(context.Context) error {
		if err := n.traffic.Close(); err != nil {
			n.log.Warn("the latest calls are missing in the history of traffic, because it cannot be written", "error", err)
		}
		return nil
	})
}

// trafficLoop saves the history. It decides nothing, so a failure does not stop the node.
func (n *Node) trafficLoop(ctx context.Context) error {
	var isFailing bool
	return task.Every(ctx, n.options.tuning.tickInterval, func() {
		err := n.traffic.Save(n.now())
		if err != nil && !isFailing {
			n.log.Warn("the history of traffic may lose calls, because its files cannot be kept up to date", "error", err)
		}
		isFailing = err != nil
	})
}

// PeerTraffic implements api.PeerBackend.
func (b peerBackend) PeerTraffic(_ context.Context, r api.PeerRequest, w io.Writer) error {
	if err := b.n.started(); err != nil {
		return err
	}
	return b.n.service.AnswerTraffic(r.Body, w)
}
