package values

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/download"
	"github.com/coflux-mesh/coflux/cmd/internal/output"
	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/pyexec/parts"
)

// BlobsGetOptions implements 'coflux blobs get'.
type BlobsGetOptions struct{ file string }

func (o *BlobsGetOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVarP(&o.file, "output", "o", "", "write to this `FILE` instead of stdout; the file appears only when it is complete")
}

func (o *BlobsGetOptions) Run(ctx context.Context, a *cli.App, c *client.Client, args []string) error {
	content, err := c.OpenBlob(ctx, args[0])
	var apiErr *client.Error
	if errors.As(err, &apiErr) && (apiErr.Code == "not_found" || apiErr.Status == 400) {
		return fmt.Errorf("blob not found: %s", args[0])
	}
	if err != nil {
		return err
	}
	defer content.Close()
	sum := sha256.New()
	copyTo := func(w io.Writer) error {
		if _, err := io.Copy(w, io.TeeReader(content, sum)); err != nil {
			return fmt.Errorf("read blob %s: %w", args[0], err)
		}
		if _, joined := parts.ParseKey(args[0]); joined {
			return nil // the key is not the hash of the content; the node verifies each part
		}
		return download.VerifyChecksum(args[0], sum.Sum(nil))
	}
	if o.file == "" {
		return copyTo(a.Stdout)
	}
	return output.WriteFile(o.file, atomicfile.SyncNone, copyTo)
}

// PutBlob stores a file.
func PutBlob(ctx context.Context, a *cli.App, c *client.Client, args []string) error {
	file, err := os.Open(args[0])
	if err != nil {
		return fmt.Errorf("cannot read %s: %w", args[0], err)
	}
	defer file.Close()
	if info, err := file.Stat(); err == nil && info.Size() > client.MaxBlobSize { // refuse it before reading it twice
		return &client.Error{Status: http.StatusRequestEntityTooLarge, Code: client.CodeTooLarge,
			Message: fmt.Sprintf("%s is larger than the maximum of %d GiB", args[0], client.MaxBlobSize>>30),
			Details: fmt.Appendf(nil, `{"limit":%d}`, client.MaxBlobSize)}
	}
	sum := sha256.New()
	size, err := io.Copy(sum, file)
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return fmt.Errorf("cannot read %s: %w", args[0], err)
	}
	key := hex.EncodeToString(sum.Sum(nil))
	if err := c.UploadBlob(ctx, key, file); err != nil {
		return err
	}
	return a.Report(map[string]any{"key": key, "size": size}, "%s\n", key)
}
