//go:build linux || darwin

package machines

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/version"
	"github.com/coflux-mesh/coflux/node/mesh/recovery"
	"github.com/coflux-mesh/coflux/node/telemetry/health"
)

// saveOffline backs up the data directory of a stopped node.
func (o *BackupSaveOptions) saveOffline(ctx context.Context, a *cli.App, file string) error {
	if o.base != "" {
		return errors.New("--base and --data-dir cannot be used together: a backup of a stopped node is always a full backup")
	}
	stopped, err := recovery.Open(ctx, o.dataDir)
	if err != nil {
		return fmt.Errorf("failed to save: %w", err)
	}
	defer stopped.Close()
	if stopped.Missing > 0 {
		a.Logf("%d of %d values, files and archived runs have no copy in %s and are omitted", stopped.Missing, stopped.Blobs, o.dataDir)
	}
	r, w := io.Pipe()
	produced := make(chan error, 1)
	go func() {
		err := stopped.Backup(ctx, w, version.String())
		_ = w.CloseWithError(err) // nil means EOF
		produced <- err
	}()
	err = saveBackup(ctx, a, r, file)
	_ = r.CloseWithError(io.ErrClosedPipe) // also stops the writer
	if cause := <-produced; cause != nil && errors.Is(err, cause) {
		return fmt.Errorf("failed to save: %w", cause)
	}
	return err
}

// BackupRestoreOptions implements 'coflux backup restore', which creates a data directory from a
// backup.
type BackupRestoreOptions struct{ dir string }

func (o *BackupRestoreOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.dir, "data-dir", "coflux-data", "restore into this data `DIRECTORY`; it must be empty or not exist")
}

func (o *BackupRestoreOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	contents, err := recovery.Restore(ctx, args[0], args[1:], o.dir)
	if err != nil {
		return fmt.Errorf("failed to restore: %w", err)
	}
	if a.JSON() {
		return a.PrintJSONValue(contents)
	}
	a.Note("Restored into %s. Start the first node of the new mesh with 'coflux-node --data-dir %s ...'. The mesh is paused until you run 'coflux resume'.", o.dir, o.dir)
	if err := printBackup(a.Stdout, contents.Contents); err != nil {
		return err
	}
	if summary := health.SummarizeOnceGaps(contents.OnceGaps); summary != "" {
		fmt.Fprint(a.Stdout, "\n", summary)
	}
	return nil
}
