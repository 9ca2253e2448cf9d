package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// partSize is how many bytes are buffered in memory and sent in one request. An object has at
	// most 10,000 parts, or 640 GiB.
	partSize = 64 << 20
	// abortTimeout is how long removing the parts of a failed upload may take.
	abortTimeout = 10 * time.Second
)

// options sends an MD5 with each request instead of a signature for each chunk, because not every
// server can decode signed chunks.
var options = minio.PutObjectOptions{ContentType: "application/octet-stream", PartSize: partSize, SendContentMd5: true, DisableContentSha256: true}

// Put writes an object, which is created only if r ends without an error. size is -1 if unknown.
func (b *Bucket) Put(ctx context.Context, key string, size int64, r io.Reader) error {
	u := &upload{b: b, name: b.prefix + key, r: r, size: size}
	return b.wrapIfError("write", key, u.run(ctx))
}

// upload writes an object. minio-go has its own uploader, but it does not work with Google: it
// sends an object of unknown size as one chunked request, which Google refuses with Signature
// Version 4.
type upload struct {
	b    *Bucket
	name string
	r    io.Reader
	size int64        // -1 if unknown
	read int64        // bytes read from r so far
	part bytes.Buffer // the content of the next request
}

func (u *upload) run(ctx context.Context) error {
	bufSize := u.b.partSize
	if u.size >= 0 {
		bufSize = min(bufSize, u.size)
	}
	u.part.Grow(int(bufSize) + bytes.MinRead) // so that it never grows again
	if err := u.next(); err != nil {
		return err
	}
	if u.read < u.b.partSize {
		_, err := u.b.client.PutObject(ctx, u.b.name, u.name, bytes.NewReader(u.part.Bytes()), u.read, options)
		return err
	}
	core := minio.Core{Client: u.b.client}
	id, err := core.NewMultipartUpload(ctx, u.b.name, u.name, options)
	if err != nil {
		return err
	}
	if err = u.sendParts(ctx, core, id); err != nil { // orphaned parts would remain in the bucket and incur charges
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		err = errors.Join(err, core.AbortMultipartUpload(ctx, u.b.name, u.name, id))
	}
	return err
}

// next reads the next part, which is empty at the end.
func (u *upload) next() error {
	u.part.Reset()
	n, err := u.part.ReadFrom(io.LimitReader(u.r, u.b.partSize))
	u.read += n
	if err == nil && n < u.b.partSize && u.size >= 0 && u.read != u.size {
		err = fmt.Errorf("read %d bytes, expected %d", u.read, u.size)
	}
	return err
}

func (u *upload) sendParts(ctx context.Context, core minio.Core, id string) error {
	var parts []minio.CompletePart
	for u.part.Len() > 0 {
		sum := md5.Sum(u.part.Bytes())
		sent, err := core.PutObjectPart(ctx, u.b.name, u.name, id, len(parts)+1, bytes.NewReader(u.part.Bytes()), int64(u.part.Len()),
			minio.PutObjectPartOptions{Md5Base64: base64.StdEncoding.EncodeToString(sum[:]), DisableContentSha256: true})
		if err != nil {
			return err
		}
		parts = append(parts, minio.CompletePart{PartNumber: sent.PartNumber, ETag: sent.ETag})
		if err := u.next(); err != nil {
			return err
		}
	}
	_, err := core.CompleteMultipartUpload(ctx, u.b.name, u.name, id, parts, minio.PutObjectOptions{})
	return err
}
