package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/keyfile"
	"github.com/openclaw/clawd/internal/format/shell"
)

// keyFiles says how a command hands over the new keys of members.
type keyFiles struct {
	dir, sidecar string
	replace      bool // the keys in existing files are revoked
	setsAside    bool // an existing file, such as that of a person who returns, gets another name
}

// filedKey is the key of a member in the output of a command.
type filedKey struct {
	Name    string `json:"name"`
	KeyFile string `json:"key_file,omitempty"`
}

func (k *keyFiles) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&k.dir, "key-dir", "", "`directory` for the files with the keys")
	cmd.Flags().StringVar(&k.sidecar, "sidecar", "",
		"`URL` at which members reach the sidecar (default: what the node states, or port 8088 of its host)")
}

func (k *keyFiles) path(name string) string { return filepath.Join(k.dir, name+".env") }

// check returns an error if the key of a member would leave the directory, or replace a file that is still needed.
func (k *keyFiles) check(names ...string) error {
	if k.dir == "" {
		return nil
	}
	for _, name := range names {
		if file := name + ".env"; filepath.Base(file) != file || !filepath.IsLocal(file) {
			return usagef("%q cannot be the name of a file: use clawd team add or clawd team key for this member alone, without --key-dir", name)
		}
		switch info, err := os.Lstat(k.path(name)); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return plainPath(err)
		case !k.replace && !k.setsAside || info.IsDir():
			return withHint(fmt.Errorf("%s exists already", printable(k.path(name))), "remove the file, or choose another --key-dir")
		}
	}
	return nil
}

// prepare creates the directory and tries to write to it, because a node shows each key only once.
func (k *keyFiles) prepare() error {
	if k.dir == "" {
		return nil
	}
	if err := os.MkdirAll(k.dir, 0o700); err != nil {
		return plainPath(err)
	}
	probe, err := os.CreateTemp(k.dir, "probe")
	if err != nil {
		return plainPath(err)
	}
	_, err = probe.WriteString("\n")
	return errors.Join(err, probe.Close(), os.Remove(probe.Name()))
}

// save writes each new key of a change to its file. It goes on after an error, so that it loses as few keys as possible.
func (k *keyFiles) save(cl *client.Client, done *client.Changed) (saved []filedKey, err error) {
	var lost []string
	for _, key := range done.NewKeys() {
		if k.replace {
			_ = os.Remove(k.path(key.Name)) // if the file stays, writing it fails
		} else if k.setsAside {
			_ = os.Rename(k.path(key.Name), k.path(key.Name)+".before-"+key.ID) // if the file stays, writing it fails
		}
		if failed := writeSecretFile(k.path(key.Name), k.text(cl, done, &key)); failed != nil {
			err = cmp.Or(err, failed)
			lost = append(lost, key.Name)
			continue
		}
		saved = append(saved, filedKey{key.Name, k.path(key.Name)})
	}
	if err != nil {
		err = fmt.Errorf("the change is made, but %s could not be saved: %w", counted(len(lost), "key"), err)
		return nil, withHint(err, "remove the cause, and run: %s", k.replacement(lost))
	}
	return saved, nil
}

// replacement returns the command that replaces the lost keys of some members.
func (k *keyFiles) replacement(names []string) string {
	words := []string{"clawd team key --replace --key-dir", shell.Quote(k.dir)}
	if k.sidecar != "" {
		words = append(words, "--sidecar", shell.Quote(k.sidecar))
	}
	words = append(words, "--")
	for _, name := range names {
		words = append(words, shell.Quote(name))
	}
	return strings.Join(words, " ")
}

func (k *keyFiles) text(cl *client.Client, done *client.Changed, key *client.APIKey) string {
	node, err := url.Parse(cl.BaseURL())
	must(err) // the client has parsed it
	sidecar := keyfile.Sidecar(done.Sidecar)
	sidecar.URL = cmp.Or(k.sidecar, sidecar.URL)
	return keyfile.Text(keyfile.Key{Member: key.Name, Secret: key.Key, Lead: key.Lead}, sidecar, node)
}

// showMemberKey prints the one new key of a change.
func (t teamChange) showMemberKey(done client.Changed, files *keyFiles) error {
	done.Key = &done.NewKeys()[0]
	done.Keys = nil
	done.KeyFile = files.text(t.client, &done, done.Key)
	return t.show(done, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, done.KeyFile)
		return err
	})
}
