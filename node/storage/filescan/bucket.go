package filescan

import (
	"context"
	"strings"

	"github.com/coflux-mesh/coflux/node/storage/s3"
)

// AddBucket lists the objects that a pattern may match. bucket must have been opened without a
// prefix. A name without wildcards matches both the object with that name and all files in the
// directory with that name.
func (l *Listing) AddBucket(ctx context.Context, p Pattern, bucket *s3.Bucket) error {
	prefix := literalPrefix(p.parts[0])
	if err := l.list(ctx, p, bucket, prefix, len(p.parts) > 1); err != nil {
		return err
	}
	// A marker need not share the prefix: _SUCCESS does not, and a.done lacks the extension of
	// a.csv.
	if marker := l.source.Marker; marker != "" {
		if !isTreeMarker(marker) {
			marker = stem(prefix)
		}
		if !strings.HasPrefix(marker, prefix) {
			if err := l.list(ctx, p, bucket, marker, false); err != nil {
				return err
			}
		}
	}
	if dir, isLiteral := p.asDirectory(); isLiteral {
		return l.list(ctx, dir, bucket, "", false)
	}
	return nil
}

// list adds the objects in the pattern's directory whose names begin with prefix.
func (l *Listing) list(ctx context.Context, p Pattern, bucket *s3.Bucket, prefix string, recursive bool) error {
	_, folder, _ := s3.Split(p.Folder) // Parse has checked it
	lastDir, reachable := "", true
	for o, err := range bucket.List(ctx, folder+prefix, recursive) {
		if err != nil {
			return err
		}
		rest := strings.TrimPrefix(o.Key, folder)
		if rest == "" || strings.HasSuffix(rest, "/") { // a directory
			continue
		}
		if dir := directory(rest); dir != lastDir {
			lastDir, reachable = dir, l.isReachable(p, dir)
		}
		if !reachable {
			continue
		}
		err = l.add(p, rest, func() (File, bool) {
			return File{Path: p.Folder + rest, Size: o.Size, Modified: o.LastModified.UnixMilli(), ChangeTime: o.LastModified.UnixNano(), ETag: o.ETag}, true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// isReachable reports whether a walk would enter each directory of a path that ends with a slash.
func (l *Listing) isReachable(p Pattern, dir string) bool {
	for i := range len(dir) {
		if dir[i] == '/' && !l.shouldEnter(p, dir[:i]) {
			return false
		}
	}
	return true
}
