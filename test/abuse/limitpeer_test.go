//go:build system

package abuse

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/peering"
)

const smallPeerSecret = "ssssssssssssssssssssssssssssssss"

// merge sends a signed page, as a peer does. With onlyHead, it announces the page and does not send it.
func (n *smallNode) merge(page string, onlyHead bool) reply {
	text, err := os.ReadFile(filepath.Join(n.dir, "node", "store", "identity.json"))
	if err != nil {
		return failed(err)
	}
	var identity struct{ Node crdt.NodeID }
	if err := json.Unmarshal(text, &identity); err != nil {
		return failed(err)
	}
	req, err := http.NewRequest(http.MethodPost, "http://"+n.addr["peer"]+"/v1/merge", strings.NewReader(page))
	if err != nil {
		return failed(err)
	}
	auth := peering.NewAuth([]byte(smallPeerSecret), time.Now)
	auth.Self = 1
	auth.Sign(req, identity.Node, []byte(page))
	if onlyHead {
		var fields strings.Builder
		_ = req.Header.Write(&fields) // never fails
		return n.announce("peer", n.key, "POST /v1/merge", len(page), fields.String())
	}
	req.Header.Set("Content-Type", "application/json")
	return replyOf(n.h1.Do(req))
}
