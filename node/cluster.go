package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/service/backup"
	"github.com/openclaw/clawd/storage"
)

func (n *Node) selfMember() wire.Member {
	return wire.Member{
		Name: n.id.name, Node: n.id.node.String(), Run: n.id.run.String(),
		State: stateOf(n.health.Phase()), HTTPAddr: n.advertise.http, PeerAddr: n.advertise.peer,
		GossipAddr: n.advertise.gossip, Version: n.options.Version,
	}
}

// stateOf names a phase as the api does, which knows no syncing.
func stateOf(p health.Phase) string {
	if p == health.Syncing {
		return wire.StateJoining
	}
	return p.String()
}

// Live implements api.Health.
func (p *public) Live() error { return p.n.group.Err() }

// Ready implements api.Health.
func (p *public) Ready() []wire.HealthCheck {
	o := &p.n.options
	isUnused := map[health.Reason]bool{
		health.ReasonBackup:      o.Backups.To == "",
		health.ReasonCertificate: o.TLS.Cert == "" && o.PeerTLS.Cert == "",
		health.ReasonRedis:       o.Gateways.Redis == "",
	}
	checks := p.n.health.Checks()
	for i := range checks {
		c := &checks[i]
		c.NotConfigured = c.Status == wire.HealthOK && c.Detail == "" && isUnused[health.Reason(c.Name)]
	}
	return checks
}

// Backup implements api.Cluster.
func (p *public) Backup(ctx context.Context, directory string) (wire.BackupResponse, error) {
	if err := p.n.started(); err != nil {
		return wire.BackupResponse{}, err
	}
	if !filepath.IsAbs(directory) {
		return wire.BackupResponse{}, api.Invalid("directory", "is not an absolute path")
	}
	if err := backup.CheckDirectory(p.n.options.DataDir, directory); err != nil {
		return wire.BackupResponse{}, err
	}
	began := p.n.options.Now()
	m, err := p.n.backups.WriteDirectory(ctx, directory)
	switch {
	case errors.Is(err, storage.ErrNotEmpty):
		return wire.BackupResponse{}, fmt.Errorf("%w: %w", api.ErrConflict, err)
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS), errors.Is(err, syscall.ENOTDIR):
		return wire.BackupResponse{}, fmt.Errorf("%w: %w", api.ErrUnprocessable, err) // it is the directory that is wrong
	case err != nil:
		return wire.BackupResponse{}, fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	p.n.log.Info("wrote a backup", "directory", directory, "took", p.n.options.Now().Sub(began).Round(time.Millisecond).String())
	return wire.BackupResponse{Directory: directory, Bytes: m.Bytes(), Files: len(m.Files)}, nil
}

// describeLinks adds the round trip and the delay to the members that are live peers.
func (n *Node) describeLinks(members []wire.Member) {
	if n.started() != nil {
		return
	}
	for _, link := range n.peers.Links() {
		if i := slices.IndexFunc(members, func(m wire.Member) bool { return m.Run == link.Run.String() }); i >= 0 {
			members[i].RoundTripMS = milliseconds(link.RoundTrip)
			members[i].DelayMS = milliseconds(link.Delay)
		}
	}
}

func milliseconds(d *time.Duration) *int64 {
	if d == nil {
		return nil
	}
	return new(d.Milliseconds())
}
