//go:build aws

package aws

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/service/backup"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

const target = "s3://backups/prod/clawd"

// account runs clawd with a user of moto who has exactly the documented permissions. Its processes inherit no environment.
type account struct {
	t    *testing.T
	argv []string // up to the path of clawd
}

func newAccount(t *testing.T) *account {
	t.Helper()
	c := startCloud(t)
	c.unsigned(t, true)
	const location = "<CreateBucketConfiguration><LocationConstraint>" + region + "</LocationConstraint></CreateBucketConfiguration>"
	req, err := http.NewRequest(http.MethodPut, c.moto+"/backups", strings.NewReader(location))
	must(t, err)
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	must(t, resp.Body.Close())
	c.call(t, "iam", url.Values{
		"Action": {"PutUserPolicy"}, "UserName": {"node"}, "PolicyName": {"backup"},
		"PolicyDocument": {`{"Version":"2012-10-17","Statement":[
			{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::backups"},
			{"Effect":"Allow","Action":["s3:PutObject","s3:DeleteObject","s3:AbortMultipartUpload","s3:GetObject"],
			 "Resource":"arn:aws:s3:::backups/prod/*"}]}`},
	})
	c.unsigned(t, false)
	bin, err := cluster.Binary()
	must(t, err)
	return &account{t, []string{
		"env", "-i", "HOME=" + t.TempDir(), "AWS_EC2_METADATA_DISABLED=true", "AWS_ENDPOINT_URL=" + c.moto, "AWS_REGION=" + region,
		"AWS_ACCESS_KEY_ID=" + c.front.id, "AWS_SECRET_ACCESS_KEY=" + c.front.secret, bin,
	}}
}

func (a *account) run(args ...string) ([]byte, error) {
	cmd := exec.CommandContext(within(a.t), a.argv[0], slices.Concat(a.argv[1:], args)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("clawd %s: %w: %s", strings.Join(args, " "), err, &stderr)
	}
	return out, err
}

// startThree starts three empty nodes at the same time.
func (a *account) startThree(flags ...string) (nodes []*node) {
	t := a.t
	t.Helper()
	var gossip []string
	for range 3 {
		addr, err := process.FreeAddr()
		must(t, err)
		gossip = append(gossip, addr)
	}
	for i, addr := range gossip {
		public, err := process.FreeAddr()
		must(t, err)
		serve := cluster.Serve{Name: fmt.Sprint("node-", i), HTTP: public, Peer: "127.0.0.1:0", Gossip: addr}
		join := []string{"--join", strings.Join(gossip, ","), "--sync-wait", "1m"}
		p := serve.StartIn(t, process.Command{Argv: a.argv, Dir: t.TempDir()}, append(join, flags...)...)
		cl, err := client.New("http://"+public, client.Options{Timeout: patience})
		must(t, err)
		nodes = append(nodes, &node{p, cl})
	}
	for _, n := range nodes {
		n.until(t, n.client.Health.Ready)
	}
	return nodes
}

func (a *account) list() ([]backup.Archive, error) {
	out, err := a.run("backup", "--list", target, "-o", "json")
	var list struct{ Backups []backup.Archive }
	return list.Backups, errors.Join(err, json.Unmarshal(out, &list))
}

func TestANewClusterStartsFromABackupInS3(t *testing.T) {
	a := newAccount(t)
	old := a.startThree("--backup-to", target, "--backup-interval", "2s", "--backup-retention", "2s")
	var first string
	old[0].until(t, func(context.Context) error {
		list, err := a.list()
		if err != nil || len(list) == 0 {
			return errors.Join(err, errors.New("there is no backup"))
		}
		if first = cmp.Or(first, list[0].Location); list[len(list)-1].Location <= first {
			return fmt.Errorf("%s is not deleted", first)
		}
		return nil
	})

	// Random values make an archive of two parts.
	_, err := old[0].client.Agents.Consume(t.Context(), "a", 7)
	must(t, err)
	value := make([]byte, 1<<20)
	for i := range 9 {
		_, _ = rand.Read(value)
		_, err := old[0].client.KV.Put(t.Context(), fmt.Sprint("key", i), value, client.PutOptions{})
		must(t, err)
	}
	_, err = a.run("backup", "s3://backups/forbidden", "--addr", old[0].client.BaseURL())
	if err == nil || !strings.Contains(err.Error(), "grant s3:PutObject") {
		t.Errorf("without the permission: %v", err)
	}
	const manual = "s3://backups/prod/manual"
	out, err := a.run("backup", manual, "--addr", old[0].client.BaseURL(), "-o", "json")
	var saved backup.Archive
	if err := errors.Join(err, json.Unmarshal(out, &saved)); err != nil || saved.Bytes < 9<<20 {
		t.Fatalf("%+v, %v", saved, err)
	}
	for _, n := range old {
		must(t, n.process.Kill())
	}
	for _, prefix := range []string{target, manual} {
		_, err = a.run("restore", prefix, "--data-dir", t.TempDir())
		must(t, err)
	}

	for _, n := range a.startThree("--restore-from", saved.Location) {
		agent, err := n.client.Agents.Get(t.Context(), "a")
		must(t, err)
		entry, err := n.client.KV.Get(t.Context(), "key8")
		must(t, err)
		if agent.Consumed != 7 || !bytes.Equal(entry.Value, value) {
			t.Errorf("the new cluster counts %v of 7, and has a value of %d bytes", agent.Consumed, len(entry.Value))
		}
	}
}
