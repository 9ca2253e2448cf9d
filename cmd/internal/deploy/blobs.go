package deploy

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// StoreBlob sends a blob that the mesh does not have.
func StoreBlob(ctx context.Context, c *client.Client, key string, content []byte) error {
	ctx, cancel := context.WithTimeout(ctx, max(wait.RequestTimeout, time.Duration(len(content)/100_000)*time.Second))
	defer cancel()
	has, err := holdBlob(ctx, c, key)
	if err == nil && !has {
		err = c.UploadBlob(ctx, key, bytes.NewReader(content))
	}
	if err != nil {
		return fmt.Errorf("failed to send %s: %w", human.FormatSize(float64(len(content))), err)
	}
	return nil
}

// holdTimeout is how long a node may look for a blob. One that has just ended may have it, and
// would be waited for.
const holdTimeout = 3 * time.Second

// holdBlob reports whether the mesh has a blob, and keeps it until the deployment names it. If that
// is not known in time, the blob is sent again.
func holdBlob(ctx context.Context, c *client.Client, key string) (bool, error) {
	short, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()
	err := c.HoldBlobs(short, []string{key})
	if client.IsCode(err, client.CodeNotFound) || err != nil && short.Err() != nil && ctx.Err() == nil {
		return false, nil
	}
	return err == nil, err
}
