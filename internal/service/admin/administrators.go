package admin

import "github.com/openclaw/clawd/internal/access"

// RevokeSuperseded revokes the keys that administered this node before it joined a
// cluster with an administrator of its own. The guard of every node keeps the last
// permanent admin key valid. If the administrator's key is in a file, that would be
// one of these, so their records are deleted, too.
func (s *Admin) RevokeSuperseded(ids []string, byFile bool) {
	for _, id := range ids {
		now := s.node.Now()
		_, _, err := s.replica.Config.PutSetting(now, keyRegister(id+access.RevokedSuffix), access.Ending{At: now.Wall}.Encode(), nil)
		if err == nil && byFile {
			_, err = s.replica.Config.DeleteSetting(now, keyRegister(id))
		}
		if err != nil {
			s.node.Logger.Error("an administrative key of before this node joined the cluster is still valid: revoke it", "key", access.PrefixOf(id),
				"error", err)
			continue
		}
		s.node.Logger.Warn("an administrative key of this node was revoked: the node has joined a cluster that has its own administrator", "key",
			access.PrefixOf(id))
	}
}

// RecordFileAdmin stores whether this node accepts admin keys from a file, see access.FileAdmin, and deletes the records
// of former members.
func (s *Admin) RecordFileAdmin() {
	now, name := s.node.Now(), s.node.ID.String()+access.FileAdminSuffix
	if r, changed := s.node.Guard.UpdatedFileAdmin(s.node.ID.String(), now.Wall); changed && len(r.Keys) == 0 {
		s.forgetSetting(name)
	} else if changed {
		if _, _, err := s.replica.Config.PutSetting(now, keyRegister(name), r.Encode(), nil); err != nil {
			s.node.Logger.Warn("cannot record that this node has an admin key file: nodes that join keep their own administrators", "error", err)
		}
	}
	for _, m := range s.replica.Peers.Members(now) {
		if m.Gone != "" && s.node.Guard.HasFileAdmin(m.Node.String()) {
			s.forgetSetting(m.Node.String() + access.FileAdminSuffix)
		}
	}
}
