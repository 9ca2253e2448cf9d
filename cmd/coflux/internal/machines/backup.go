package machines

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/output"
	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/storage/backup"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

const BackupSaveHelp = `The backup contains the state of the mesh, including its values, files and archived runs. It does
not contain logs or metrics.

With --base, the backup is incremental: it contains only data missing from the base. You need both
to restore it.

  coflux backup save monday.backup
  coflux backup save tuesday.backup --base monday.backup
  coflux backup save s3://bucket/monday.backup
  coflux backup save monday.backup --data-dir /var/lib/coflux/data        (from a stopped node, offline)
  coflux backup save - | ssh elsewhere 'cat > monday.backup'

S3 access is configured by AWS_ENDPOINT_URL, AWS_REGION, AWS_ACCESS_KEY_ID and
AWS_SECRET_ACCESS_KEY, or by ~/.aws/credentials.`

// BackupSaveOptions implements 'coflux backup save'.
type BackupSaveOptions struct {
	base    string
	force   bool
	dataDir string
}

func (o *BackupSaveOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.base, "base", "", "omit what is already in the older backup `FILE` or in its own bases")
	f.BoolVar(&o.force, "force", false, "replace the file if it exists")
	f.StringVar(&o.dataDir, "data-dir", "", "back up the data `DIRECTORY` of a stopped node, instead of contacting a running node")
}

func (o *BackupSaveOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	file := args[0]
	if !o.force {
		exists, err := backup.Exists(ctx, file)
		switch {
		case errors.Is(err, fs.ErrPermission): // S3 credentials that may write but not list
			return fmt.Errorf("%w (use --force to write without checking)", err)
		case err != nil:
			return err
		case exists:
			return fmt.Errorf("%s already exists (use --force to overwrite it)", file)
		}
	}
	if o.dataDir != "" {
		return o.saveOffline(ctx, a, file)
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	var base backup.Info
	name, baseKeysBlob := "", ""
	if o.base != "" {
		if base, baseKeysBlob, err = uploadBaseKeys(ctx, c, o.base); err != nil {
			return err
		}
		name = path.Base(o.base)
	}
	stream, err := c.Backup(ctx, base.ID, name, baseKeysBlob)
	if err != nil {
		return fmt.Errorf("failed to save: %w", err)
	}
	defer stream.Close()
	return saveBackup(ctx, a, stream, file)
}

// saveBackup verifies a backup while writing it to a file, an S3 object or stdout.
func saveBackup(ctx context.Context, a *cli.App, stream io.Reader, file string) error {
	if file == "-" {
		_, err := backup.Read(io.TeeReader(stream, a.Stdout), backup.Parts{})
		return err
	}
	write := WriteBackupFile
	if backup.IsRemote(file) {
		write = uploadBackup
	}
	contents, err := write(ctx, a, stream, file)
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSONValue(contents)
	}
	fmt.Fprintf(a.Stdout, "Saved %s.\n", file)
	return printBackup(a.Stdout, contents)
}

// uploadBaseKeys uploads the list of blob keys in an older backup to the node.
func uploadBaseKeys(ctx context.Context, c *client.Client, file string) (info backup.Info, key string, err error) {
	f, err := backup.Open(ctx, file)
	if err != nil {
		return info, "", err
	}
	defer f.Close()
	var list bytes.Buffer
	contents, err := backup.Read(f, backup.Parts{Keys: func(keys []string) error {
		for _, key := range keys {
			raw, err := hex.DecodeString(key)
			if err != nil {
				return fmt.Errorf("%w: %.80q is not a valid blob key", backup.ErrCorrupt, key)
			}
			list.Write(raw)
		}
		return nil
	}})
	if err != nil {
		return info, "", fmt.Errorf("%s: %w", file, err)
	}
	key, err = c.PutBlob(ctx, list.Bytes())
	return contents.Info, key, err
}

// WriteBackupFile writes stream to file, which appears only once it is complete and synced to disk.
func WriteBackupFile(_ context.Context, a *cli.App, stream io.Reader, file string) (contents backup.Contents, err error) {
	err = output.WriteFile(file, atomicfile.SyncAll, func(w io.Writer) (err error) {
		contents, err = verifyBackup(a, io.TeeReader(stream, w))
		return err
	})
	if err != nil {
		return contents, fmt.Errorf("failed to save: %w", err)
	}
	return contents, nil
}

// verifyBackup reads and verifies a backup stream, periodically printing the number of bytes read.
func verifyBackup(a *cli.App, stream io.Reader) (backup.Contents, error) {
	progress := &progressWriter{out: a.Stderr, interval: 2 * time.Second, last: time.Now()}
	contents, err := backup.Read(io.TeeReader(stream, progress), backup.Parts{})
	if errors.Is(err, backup.ErrCorrupt) {
		err = fmt.Errorf("the node sent an incomplete backup (see its log for the reason): %w", err)
	}
	return contents, err
}

// uploadBackup writes stream to an S3 object, which appears only once the backup is verified to be
// complete.
func uploadBackup(ctx context.Context, a *cli.App, stream io.Reader, location string) (contents backup.Contents, err error) {
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		contents, err = verifyBackup(a, io.TeeReader(stream, w))
		_ = w.CloseWithError(err) // nil means EOF
	}()
	uploadErr := backup.Upload(ctx, location, r)
	_ = r.CloseWithError(uploadErr) // also stops the writer
	<-done
	if uploadErr != nil && (err == nil || errors.Is(err, uploadErr)) {
		err = uploadErr
	}
	if err != nil {
		return contents, fmt.Errorf("failed to save: %w", err)
	}
	return contents, nil
}

// progressWriter counts the bytes written to it and periodically prints the total.
type progressWriter struct {
	out      io.Writer
	interval time.Duration
	last     time.Time
	n        int64
}

func (w *progressWriter) Write(p []byte) (int, error) {
	w.n += int64(len(p))
	if time.Since(w.last) >= w.interval {
		w.last = time.Now()
		fmt.Fprintf(w.out, "%s...\n", bytesize.Format(float64(w.n)))
	}
	return len(p), nil
}

func printBackup(out io.Writer, c backup.Contents) error {
	_, err := fmt.Fprintf(out, "Backup: %s\nMesh: %s, index %d, version %s\nTaken: %s\nRuns: %d, and %d archived; %d workspaces, %d assets\nBlobs: %d, of which %d are in the file (%s); state %s\n",
		c.ID, c.ClusterID, c.Index, c.Version, human.FormatTime(c.SavedAt), c.Runs, c.PackedRuns, c.Workspaces, c.Assets, c.Blobs, c.Stored,
		bytesize.Format(float64(c.BlobBytes)), bytesize.Format(float64(c.StateBytes)))
	if err == nil && c.Base != "" {
		_, err = fmt.Fprintf(out, "Based on: %s (%s)\n", c.Base, c.BaseName)
	}
	if err == nil && c.Secrets > 0 {
		_, err = fmt.Fprintf(out, "Secrets: %d, encrypted with the mesh secret, which is not in the backup: keep a separate copy of the mesh-secret file from a node's data directory\n", c.Secrets)
	}
	return err
}

// InspectBackup shows the contents of a backup.
func InspectBackup(ctx context.Context, a *cli.App, args []string) error {
	f, err := backup.Open(ctx, args[0])
	if err != nil {
		return err
	}
	defer f.Close()
	contents, err := backup.Read(f, backup.Parts{})
	if err != nil {
		return fmt.Errorf("%s: %w", args[0], err)
	}
	if a.JSON() {
		return a.PrintJSONValue(contents)
	}
	return printBackup(a.Stdout, contents)
}

const BackupRestoreHelp = `Creates the data directory for the first node of a new mesh, on this machine. Start that node, then
join the other nodes to it with empty data directories:

  coflux backup restore tuesday.backup monday.backup --data-dir /var/lib/coflux/data
  coflux-node --data-dir /var/lib/coflux/data --repo example1.repo
  coflux-node --join first:7946 --repo example1.repo        (on the other machines)

The new mesh is paused: runs can be submitted and read, but nothing starts until you run
'coflux resume'. Work that was running when the backup was taken then counts as lost, and is retried
if its retry policy allows. Make sure that the old mesh is no longer running.

Values stored with 'coflux secrets' can be read only with the old mesh's secret: start the nodes
with --secret-file and your copy of its mesh-secret file, or set the values again.`
