package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/internal/net/pki"
)

// defaultAuthority is the directory that ca init creates.
const defaultAuthority = "./clawd-ca"

func (c *cli) caCommand() *cobra.Command {
	return c.group(&cobra.Command{
		Use:   "ca",
		Short: "Create certificates for the nodes of a cluster",
		Long: `Create certificates for a cluster without a certificate authority.

The authority is a directory with a key and a certificate. Do not store it on
the nodes: with its key, one can act as any node. Each node needs the
certificate of the authority and a certificate of its own, which is its
identity:

  clawd ca init
  clawd ca issue a --out ./a
  clawd serve --peer-ca-file clawd-ca/ca.crt --peer-cert-file a/a.crt --peer-key-file a/a.key`,
	}, c.caInitCommand(), c.caIssueCommand(), c.caShowCommand())
}

func (c *cli) caInitCommand() *cobra.Command {
	var dir, cluster string
	var life time.Duration
	cmd := c.withOutput(&cobra.Command{
		Use:   "init",
		Short: "Create a certificate authority",
		RunE: func(*cobra.Command, []string) error {
			a, err := pki.NewAuthority(cluster, time.Now(), life)
			if err != nil {
				return usageError{err}
			}
			f := pki.AuthorityFiles(dir)
			if err := f.Create(&a.Pair); err != nil {
				return plainPath(err)
			}
			return c.showCertificate(f, &a.Pair, "keep "+f.Key+" off the nodes; they need "+f.Cert)
		},
	})
	f := cmd.Flags()
	f.StringVar(&dir, "dir", defaultAuthority, "directory of the new authority")
	f.StringVar(&cluster, "cluster", "clawd", "name of the cluster, shown in certificates")
	f.DurationVar(&life, "valid", pki.DefaultAuthorityLife, "validity period")
	return cmd
}

func (c *cli) caIssueCommand() *cobra.Command {
	r := pki.Request{}
	var dir, out, purpose string
	var renew bool
	cmd := c.withOutput(&cobra.Command{
		Use:   "issue NAME",
		Short: "Issue a certificate to a node, a server or a client",
		Long: `Issue a certificate to a node (the default), to all edge nodes (--for edge), to
the public listener of nodes (--for server), or to callers of a listener that
requires certificates (--for client).

The certificate of a node contains its node ID. An empty data directory takes
the ID of the certificate with which it is first started, and requires a
certificate with this ID from then on. --renew replaces an existing certificate
by one with the same ID; the node loads it while it runs. Use --node for a data
directory that is older than its first certificate: 'clawd members' shows the
ID.`,
		Example: `  clawd ca issue a --out /etc/clawd/pki
  clawd ca issue a --out /etc/clawd/pki --renew
  clawd ca issue web --for server --host clawd.example --host 10.0.0.1`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			r.Name, r.Purpose = args[0], pki.Purpose(purpose)
			return c.issue(r, dir, pki.FilesOf(out, args[0]), renew)
		},
	})
	f := cmd.Flags()
	f.StringVar(&dir, "dir", defaultAuthority, "directory of the authority")
	f.StringVar(&out, "out", ".", "directory for NAME.crt and NAME.key")
	f.StringVar(&purpose, "for", string(pki.ForNode), "purpose: node, edge, server or client")
	f.StringVar(&r.Node, "node", "", "ID of an existing node (default: a new ID)")
	f.StringSliceVar(&r.Hosts, "host", nil, "name or address of a server; can be repeated")
	f.DurationVar(&r.Life, "valid", pki.DefaultLife, "validity period")
	f.BoolVar(&renew, "renew", false, "replace an existing certificate by one with the same contents")
	return cmd
}

// issue issues a certificate and writes it to new files, or replaces the certificate that it
// renews.
func (c *cli) issue(r pki.Request, dir string, f pki.Files, renew bool) error {
	write := f.Create
	if renew {
		write = f.Replace
		old, err := pki.ReadCert(f.Cert)
		if err != nil {
			return plainPath(err)
		}
		if err := sameAs(&r, pki.Describe(old)); err != nil {
			return usageError{err}
		}
	} else if r.Purpose == pki.ForNode && r.Node == "" {
		r.Node = pki.NewNodeID()
	}
	a, err := pki.LoadAuthority(dir)
	if err != nil {
		return withHint(plainPath(err), "create an authority with: clawd ca init --dir %s", shell.Quote(dir))
	}
	pair, err := a.Issue(r, time.Now())
	if err != nil {
		return usageError{err}
	}
	if err := write(pair); err != nil {
		return plainPath(err)
	}
	note := ""
	flags := fmt.Sprintf("--peer-ca-file %s --peer-cert-file %s --peer-key-file %s",
		shell.Quote(pki.AuthorityFiles(dir).Cert), shell.Quote(f.Cert), shell.Quote(f.Key))
	if r.Purpose == pki.ForNode {
		note = "clawd serve " + flags
	}
	if r.Purpose == pki.ForEdge {
		note = "clawd serve --role edge " + flags
	}
	return c.showCertificate(f, pair, note)
}

// sameAs copies the contents of an older certificate to a request. Fields that the user has set
// must not differ.
func sameAs(r *pki.Request, old pki.Request) error {
	switch {
	case r.Node != "" && r.Node != old.Node:
		return fmt.Errorf("certificate belongs to node %s: to change the node ID, issue a new certificate", old.Node)
	case len(r.Hosts) > 0:
		return errors.New("--host cannot be changed with --renew: issue a new certificate")
	}
	r.Purpose = old.Purpose
	r.Node = old.Node
	r.Hosts = old.Hosts
	return nil
}

func (c *cli) caShowCommand() *cobra.Command {
	return c.withOutput(&cobra.Command{
		Use:   "show FILE",
		Short: "Show the owner and validity of a certificate",
		Args:  cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			cert, err := pki.ReadCert(args[0])
			if err != nil {
				return plainPath(err)
			}
			return c.showCertificate(pki.Files{Cert: args[0]}, &pki.Pair{Cert: cert}, "")
		},
	})
}

// certificate is the JSON output for a certificate.
type certificate struct {
	Name       string   `json:"name"`
	Purpose    string   `json:"purpose"`
	Node       string   `json:"node,omitempty"`
	Hosts      []string `json:"hosts,omitempty"`
	ValidUntil string   `json:"valid_until"`
	Cert       string   `json:"cert"`
	Key        string   `json:"key,omitempty"` // the file's name, not the key
}

func (c *cli) showCertificate(f pki.Files, p *pki.Pair, note string) error {
	r := pki.Describe(p.Cert)
	v := certificate{
		Name: r.Name, Purpose: string(r.Purpose), Node: r.Node, Hosts: r.Hosts,
		ValidUntil: p.Cert.NotAfter.UTC().Format(time.RFC3339), Cert: f.Cert, Key: f.Key,
	}
	return c.show(v, func(w io.Writer) error {
		t := newTable("name", "for", "node", "valid until", "certificate", "key")
		t.add(text(v.Name), text(v.Purpose), text(cmp.Or(v.Node, "-")), text(v.ValidUntil), text(filepath.Clean(v.Cert)),
			text(cmp.Or(v.Key, "-")))
		if err := c.showTable(t); err != nil || note == "" {
			return err
		}
		_, err := fmt.Fprintf(w, "\n%s\n", note)
		return err
	})
}
