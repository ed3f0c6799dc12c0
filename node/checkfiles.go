package node

import (
	"errors"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/discovery"
	"github.com/openclaw/clawd/internal/net/listener"
	"github.com/openclaw/clawd/internal/service/backup"
	"github.com/openclaw/clawd/internal/service/credentials"
)

// CheckFiles reads the files that the options name, as Open does, and reports
// everything that is wrong with them. It also reports a data directory that
// belongs to another node or cluster, even while a node has the directory open.
func (o Options) CheckFiles() error {
	var errs []error
	check := func(err error) { errs = append(errs, err) }
	if o.TLS.Cert != "" && o.TLS.Key != "" {
		_, err := listener.PublicConfig(o.TLS)
		check(err)
	}
	certified, err := o.checkPeerCertificate()
	check(err)
	if !o.Edge.Enabled { // an edge node has no store
		check(checkNotedIdentity(o.WithDefaults(), certified))
	}
	if o.AdminKeyFile != "" {
		_, err := credentials.ReadAdminKeys(o.AdminKeyFile)
		check(err)
	}
	_, err = loadModel(o.RefillModel)
	check(err)
	check(backup.CheckTarget(o.WithDefaults().DataDir, o.Backups))
	check(discovery.CheckFiles(o.Join))
	return errors.Join(errs...)
}

// checkPeerCertificate reads the certificate for calls between nodes. If the certificate names a full node,
// checkPeerCertificate returns the ID of that node. Otherwise it returns 0.
func (o Options) checkPeerCertificate() (crdt.NodeID, error) {
	p := o.PeerTLS
	if p.Cert == "" || p.Key == "" || p.ClientCA == "" {
		return 0, nil
	}
	files := credentials.Files{PeerTLS: p, IsEdge: o.Edge.Enabled}
	err := files.LoadPeer()
	return files.Certified, err
}
