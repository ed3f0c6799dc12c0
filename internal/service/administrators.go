package service

import (
	"context"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/feature/replica"
)

// LearnSetting passes the records of keys and tenants from the replica to the guard.
func (p *Process) LearnSetting(r replica.Setting) {
	learn := p.Guard.LearnTenant
	if r.Key.Space == crdt.SpaceAPIKey {
		learn = p.Guard.Learn
	}
	if r.More {
		learn = p.Guard.Stage
	}
	if err := learn(r.Key.Name, r.Value, r.Deleted); err != nil {
		p.Logger.Warn("a record of a key or a tenant was ignored", "name", r.Key.Name, "error", err)
	}
	if ids, byFile := p.Guard.Superseded(); len(ids) > 0 { // writing takes the lock that the caller holds
		p.Go("superseded keys", func(ctx context.Context) error {
			select {
			case <-p.loaded:
				p.service.Load().revokeSuperseded(ids, byFile)
			case <-ctx.Done():
			}
			return nil
		})
	}
}

// revokeSuperseded revokes the keys that administered this node before it joined a
// cluster with an administrator of its own. The guard of every node keeps the last
// permanent admin key valid. If the administrator's key is in a file, that would be
// one of these, so their records are deleted, too.
func (s *Service) revokeSuperseded(ids []string, byFile bool) {
	for _, id := range ids {
		now := s.Now()
		_, _, err := s.replica.Config.PutSetting(now, keyRegister(id+access.RevokedSuffix), access.Ending{At: now.Wall}.Encode(), nil)
		if err == nil && byFile {
			_, err = s.replica.Config.DeleteSetting(now, keyRegister(id))
		}
		if err != nil {
			s.Logger.Error("an administrative key of before this node joined the cluster is still valid: revoke it", "key", access.PrefixOf(id),
				"error", err)
			continue
		}
		s.Logger.Warn("an administrative key of this node was revoked: the node has joined a cluster that has its own administrator", "key",
			access.PrefixOf(id))
	}
}

// RecordFileAdmin stores whether this node accepts admin keys from a file, see access.FileAdmin, and deletes the records
// of former members.
func (s *Service) RecordFileAdmin() {
	now, name := s.Now(), s.node.String()+access.FileAdminSuffix
	if r, changed := s.Guard.UpdatedFileAdmin(s.node.String(), now.Wall); changed && len(r.Keys) == 0 {
		s.forgetSetting(name)
	} else if changed {
		if _, _, err := s.replica.Config.PutSetting(now, keyRegister(name), r.Encode(), nil); err != nil {
			s.Logger.Warn("cannot record that this node has an admin key file: nodes that join keep their own administrators", "error", err)
		}
	}
	for _, m := range s.replica.Peers.Members(now) {
		if m.Gone != "" && s.Guard.HasFileAdmin(m.Node.String()) {
			s.forgetSetting(m.Node.String() + access.FileAdminSuffix)
		}
	}
}
