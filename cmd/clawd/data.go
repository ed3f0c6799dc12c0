package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/service/backup"
	"github.com/openclaw/clawd/internal/service/restore"
)

func (c *cli) dataCommand() *cobra.Command {
	return c.group(&cobra.Command{
		Use:   "data",
		Short: "Repair the data directory of a node, without a shell",
		Long: `Repair the data directory of a node. Run these commands on the node's machine or
in its container, when 'clawd status' or the node's log names them. They call no
node, so they also work while the node is stopped or not ready.`,
	}, c.dataConfirmCommand(), c.dataRebuildCommand(), c.dataPruneCommand(), c.dataResetClusterIDCommand(), c.dataReuseBackupCommand())
}

// directoryCommand completes a command that changes a data directory. change returns what it has
// done, and what the operator must do next.
func (c *cli) directoryCommand(cmd *cobra.Command, change func(dir string) (result string, err error)) *cobra.Command {
	var dir string
	cmd.Flags().StringVar(&dir, "data-dir", "", "data directory of the node (default: as the node's settings on this machine say)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !cmd.Flags().Changed("data-dir") {
			local, err := localSettings()
			if local.unread {
				return withHint(err, "name the data directory with --data-dir")
			}
			dir = local.settings.dataDir
		}
		c.dataDir = dir
		if err := requireStore(dir); err != nil {
			return err
		}
		result, err := change(dir)
		if err != nil {
			return err
		}
		return c.showResult(map[string]any{"data_dir": dir, "result": result}, "%s: %s", dir, result)
	}
	return c.withOutput(cmd)
}

// requireStore refuses a directory in which no node would ever see the change.
func requireStore(dir string) error {
	if dir == "" {
		return usagef("--data-dir is empty: name the data directory of the node")
	}
	_, err := os.Stat(datadir.Store(dir))
	switch {
	case err == nil, datadir.MeasureAside(dir).Stores > 0:
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return withHint(fmt.Errorf("%s is not the data directory of a node, because it has no store", dir),
			"name the data directory with --data-dir; the packages use /var/lib/clawd")
	}
	return plainPath(err)
}

func (c *cli) dataConfirmCommand() *cobra.Command {
	return c.directoryCommand(&cobra.Command{
		Use:   "confirm",
		Short: "Let a copied or restored node use its share of strict limits",
		Long: `Confirm that no node runs, or will run, on the original of a copied or restored
data directory. From its next start, the node uses the share of strict limits
that it had at the time of the copy. What the original has spent since then can
be spent again.`,
		Example: "  clawd data confirm --data-dir /var/lib/clawd",
	}, func(dir string) (string, error) {
		return "confirmed; restart the node", datadir.Confirmed.Request(dir, "")
	})
}

func (c *cli) dataRebuildCommand() *cobra.Command {
	var peer string
	var acceptsLoss, cancels bool
	cmd := c.directoryCommand(&cobra.Command{
		Use:   "rebuild",
		Short: "Make a node replace its store by the data of a peer",
		Long: `Ask a node to set its store aside, and to load the data of a peer. The node
keeps its store if the peer lacks any of its data, unless you pass --accept-loss.
'clawd status' shows what the node waits for.

With --accept-loss and without --from, the node takes any peer. If its store is
damaged and no peer has data, it begins without any data.`,
		Example: `  clawd data rebuild --from b
  clawd data rebuild --from b --accept-loss
  clawd data rebuild --cancel`,
	}, func(dir string) (string, error) {
		switch {
		case cancels:
			return "no rebuild is requested any more", errors.Join(datadir.AcceptLoss.Remove(dir), datadir.Rebuild.Remove(dir))
		case acceptsLoss:
			return "a rebuild is requested, even if it loses data; restart the node if it is ready", datadir.AcceptLoss.Request(dir, peer)
		}
		if err := datadir.Rebuild.Request(dir, peer); err != nil {
			return "", err
		}
		// An earlier consent to a loss would override this request.
		return "a rebuild is requested; restart the node", datadir.AcceptLoss.Remove(dir)
	})
	f := cmd.Flags()
	f.StringVar(&peer, "from", "", "`name` of the peer to load from (default: any peer)")
	f.BoolVar(&acceptsLoss, "accept-loss", false, "give up the data that the peer lacks; applies to one rebuild")
	f.BoolVar(&cancels, "cancel", false, "withdraw a request that the node has not carried out")
	cmd.MarkFlagsMutuallyExclusive("cancel", "from")
	cmd.MarkFlagsMutuallyExclusive("cancel", "accept-loss")
	return cmd
}

func (c *cli) dataPruneCommand() *cobra.Command {
	var acceptsLoss bool
	cmd := c.directoryCommand(&cobra.Command{
		Use:   "prune",
		Short: "Delete the old stores that a restore or a rebuild has set aside",
		Long: `Delete the directories store.set-aside-* in a data directory. You cannot undo
this, so check first that the node works. The node needs no restart.`,
		Example: "  clawd data prune --data-dir /var/lib/clawd",
	}, func(dir string) (string, error) {
		aside := datadir.MeasureAside(dir)
		_, storeErr := os.Stat(datadir.Store(dir))
		awaitsData := storeErr != nil || datadir.Lost.IsIn(dir)
		if aside.Stores > 0 && awaitsData && !acceptsLoss {
			return "", withHint(errors.New("the node has not replaced its old store yet, which may be the only copy of its data"),
				"wait until the node is ready, or pass --accept-loss")
		}
		return fmt.Sprintf("deleted the old stores (%d), which took %s", aside.Stores, roundedSize(int64(aside.Bytes))), datadir.DeleteAside(dir)
	})
	cmd.Flags().BoolVar(&acceptsLoss, "accept-loss", false, "delete the old stores although the node still waits for the data of a peer")
	return cmd
}

func (c *cli) dataResetClusterIDCommand() *cobra.Command {
	return c.directoryCommand(&cobra.Command{
		Use:   "reset-cluster-id",
		Short: "Let a node adopt the ID of the cluster that it joins next",
		Long: `Delete the cluster ID that a node has stored. At its next start, the node adopts
the ID of the cluster that it joins, and merges its data with that cluster. You
cannot undo a merge of two clusters.`,
		Example: "  clawd data reset-cluster-id --data-dir /var/lib/clawd",
	}, func(dir string) (string, error) {
		return "the node has no cluster ID at its next start", datadir.ClusterID.Remove(dir)
	})
}

func (c *cli) dataReuseBackupCommand() *cobra.Command {
	return c.withOutput(&cobra.Command{
		Use:   "reuse-backup ARCHIVE",
		Short: "Let --restore-from begin a second cluster with one backup",
		Long: `Delete the file ARCHIVE.restored, which shows that a backup with strict limits has
begun a cluster. Do this only if that cluster is lost, because both clusters
would spend the rest of each budget. ARCHIVE is the value of --restore-from.`,
		Example: "  clawd data reuse-backup s3://example-backups/clawd/clawd-20261201T120000Z.tar.gz",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			archive := args[0]
			if !backup.IsS3(archive) {
				archive = datadir.Absolute(archive)
			}
			if err := restore.AllowReuse(cmd.Context(), archive); err != nil {
				return fmt.Errorf("cannot remove the mark of a used backup: %w", err)
			}
			return c.showResult(map[string]any{"backup": archive}, "%s can begin one more cluster", archive)
		},
	})
}
