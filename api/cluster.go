package api

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// Cluster reads and changes the membership, the gossip keys and the backups of the cluster.
type Cluster interface {
	Cluster(ctx context.Context) (wire.Cluster, error)
	// Join contacts other nodes by gossip address and returns how many answered. Errors: ErrUnavailable (none did),
	// ErrConflict (another cluster).
	Join(ctx context.Context, addresses []string) (int, error)
	// Leave waits until another member has the data of this node, and starts the graceful leave.
	// Errors: ErrConflict (no member has them, so the node stays).
	Leave(ctx context.Context) error
	// Forget removes a failed member permanently. Errors: ErrNotFound, ErrConflict (it is alive, is this node, or may have
	// passed its rights to a member that this node does not know).
	Forget(ctx context.Context, r wire.ForgetRequest) (wire.ForgetResponse, error)
	// GossipKeys returns which members have which keys. Errors: ErrConflict (gossip is not encrypted), ErrUnavailable.
	GossipKeys(ctx context.Context) (wire.GossipKeys, error)
	// RotateGossipKey distributes a new key and removes the others. Errors: ErrConflict (gossip is not encrypted, or a
	// member is unreachable), ErrUnavailable (some members failed; repeat the call to continue).
	RotateGossipKey(ctx context.Context, r wire.RotateGossipKey) (wire.GossipKeys, error)
	// Backup writes a checkpoint of the store into a new or empty directory of the node. Errors: ErrConflict (it is not
	// empty), ErrInvalid (field directory), ErrUnavailable.
	Backup(ctx context.Context, directory string) (wire.BackupResponse, error)
	// WriteBackup writes a checkpoint of the store to w as an archive. Errors: ErrUnavailable.
	WriteBackup(ctx context.Context, w io.Writer) error
	// Pulses returns the name of the node, its samples with a number above after, oldest first and at most a few hundred,
	// and a channel that is closed when the next one exists. all adds the sums of the cluster, for which the first call
	// waits up to half a second. The samples are read-only.
	Pulses(ctx context.Context, after uint64, all bool) (node string, list []wire.Pulse, next <-chan struct{})
}

// cluster serves /v1/cluster and /v1/backup.
type cluster struct{ Cluster }

func (c cluster) routes() []route {
	return []route{
		{http.MethodGet, "/v1/cluster", needs(access.View).scoped(noTenantData).forRescue(), forwarded | whileLoading, c.get},
		{http.MethodPost, "/v1/cluster/join", needs(access.Operate), membersOnly | whileLoading, c.join},
		{http.MethodPost, "/v1/cluster/leave", needs(access.Operate), membersOnly, c.leave},
		{http.MethodPost, "/v1/cluster/forget", needs(access.Operate).forRescue(), forwarded, c.forget},
		{http.MethodGet, "/v1/cluster/gossip-keys", needs(access.Operate), forwarded | whileLoading, c.gossipKeys},
		{http.MethodPost, "/v1/cluster/gossip-keys", needs(access.Operate), forwarded | whileLoading, c.rotateGossipKey},
		{http.MethodPost, "/v1/backup", needs(access.Operate), membersOnly, c.backUp},
		{http.MethodPost, "/v1/backup/archive", needs(access.Govern), forwarded, c.sendBackup}, // it has the data of all tenants
	}
}

// get answers GET /v1/cluster.
func (c cluster) get(w http.ResponseWriter, r *http.Request) error {
	if _, err := query(r); err != nil {
		return err
	}
	view, err := c.Cluster.Cluster(r.Context())
	if err != nil {
		return err
	}
	view.Members = orEmpty(view.Members)
	writeJSON(w, http.StatusOK, view)
	return nil
}

// join answers POST /v1/cluster/join.
func (c cluster) join(w http.ResponseWriter, r *http.Request) error {
	body, err := readRequest[wire.JoinRequest](w, r, maxJSONBody)
	if err != nil {
		return err
	}
	if n := len(body.Addresses); n == 0 || n > maxJoin {
		return Invalid("addresses", "must have from 1 to %d elements", maxJoin)
	}
	for i, a := range body.Addresses {
		if host, port, err := net.SplitHostPort(a); err != nil || host == "" || port == "" {
			return Invalid(fmt.Sprintf("addresses[%d]", i), "must be host:port")
		}
	}
	auditAs(w, strings.Join(body.Addresses, " "), "")
	n, err := c.Join(r.Context(), body.Addresses)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, wire.JoinResponse{Joined: n})
	return nil
}

// leave answers POST /v1/cluster/leave. The node leaves after the answer.
func (c cluster) leave(w http.ResponseWriter, r *http.Request) error {
	if err := nothingElse(w, r); err != nil {
		return err
	}
	// The handover can take longer than an ordinary response. The writer of a test has no deadlines.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
	if err := c.Leave(r.Context()); err != nil {
		return err
	}
	writeJSON(w, http.StatusAccepted, wire.LeaveResponse{State: wire.StateLeaving})
	return nil
}

// forget answers POST /v1/cluster/forget.
func (c cluster) forget(w http.ResponseWriter, r *http.Request) error {
	body, err := readRequest[wire.ForgetRequest](w, r, maxJSONBody)
	if err != nil {
		return err
	}
	if err := checkName("member", body.Member, MaxNameBytes); err != nil {
		return err
	}
	var detail string
	if body.AcceptRisk {
		detail = "accepts the risk of dividing the strict budgets again"
	}
	auditAs(w, body.Member, detail)
	answer, err := c.Forget(r.Context(), wire.ForgetRequest{Member: body.Member, AcceptRisk: body.AcceptRisk})
	return respond(w, http.StatusOK, answer, err)
}

// backUp answers POST /v1/backup.
func (c cluster) backUp(w http.ResponseWriter, r *http.Request) error {
	body, err := readRequest[wire.BackupRequest](w, r, maxJSONBody)
	if err != nil {
		return err
	}
	if !filepath.IsAbs(body.Directory) || strings.ContainsRune(body.Directory, 0) {
		return Invalid("directory", "must be an absolute path on the node")
	}
	auditAs(w, body.Directory, "")
	answer, err := c.Backup(r.Context(), filepath.Clean(body.Directory))
	return respond(w, http.StatusOK, answer, err)
}

// backupTimeout is how long the caller of a backup may pause, for example to pass a part on to S3.
const backupTimeout = 5 * time.Minute

// sendBackup answers POST /v1/backup/archive. An error after the first byte closes the connection.
func (c cluster) sendBackup(w http.ResponseWriter, r *http.Request) error {
	if err := nothingElse(w, r); err != nil {
		return err
	}
	// The checkpoint of a large store can take longer than an ordinary response. The writer of a test has no deadlines.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
	out := &lateHeader{w: w, contentType: "application/gzip", piece: backupTimeout}
	err := c.WriteBackup(r.Context(), out)
	if out.gone {
		return context.Canceled
	}
	return err
}
