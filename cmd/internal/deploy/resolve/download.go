package resolve

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"time"
)

// downloadClient returns a client that uses the proxy set in the environment.
func downloadClient() *http.Client {
	t := &http.Transport{Proxy: http.ProxyFromEnvironment, ResponseHeaderTimeout: time.Minute}
	return &http.Client{Transport: t}
}

// Download writes the wheel to an open file and verifies its checksum.
func (w Wheel) Download(ctx context.Context, dst *os.File) error {
	if w.content != nil {
		_, err := dst.Write(w.content)
		return errors.Join(err, rewind(dst))
	}
	var errs []error
	for _, source := range w.Sources {
		err := w.download(ctx, source, dst)
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return fmt.Errorf("download %s: %w", w.Name, errors.Join(errs...))
}

// open returns the content at a web or file URL.
func (w Wheel) open(ctx context.Context, source string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, source, nil)
	if err != nil {
		return nil, err
	}
	if req.URL.Scheme == "file" {
		return os.Open(filepath.FromSlash(pathOfURL(req.URL, runtime.GOOS)))
	}
	w.creds.authorize(req)
	res, err := downloadClient().Do(req)
	if err != nil {
		return nil, err
	}
	if res.StatusCode == http.StatusUnauthorized {
		if stored := w.creds.fromStore(ctx, req.URL); len(stored) > 0 {
			res.Body.Close()
			req.Header = stored.Clone()
			if res, err = downloadClient().Do(req); err != nil {
				return nil, err
			}
		}
	}
	if res.StatusCode == http.StatusOK {
		return res.Body, nil
	}
	res.Body.Close()
	if res.StatusCode == http.StatusUnauthorized {
		return nil, fmt.Errorf("%s returned %s: include the username and password in the index URL, or add them to .netrc", source, res.Status)
	}
	return nil, fmt.Errorf("%s returned %s", source, res.Status)
}

func (w Wheel) download(ctx context.Context, source string, dst *os.File) error {
	content, err := w.open(ctx, source)
	if err != nil {
		return err
	}
	defer content.Close()
	if err := errors.Join(dst.Truncate(0), rewind(dst)); err != nil {
		return err
	}
	sum := sha256.New()
	if _, err := io.Copy(io.MultiWriter(dst, sum), content); err != nil {
		return err
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != w.Key {
		return fmt.Errorf("%s has SHA-256 %s instead of %s", source, got, w.Key)
	}
	return rewind(dst)
}

func rewind(f *os.File) error {
	_, err := f.Seek(0, io.SeekStart)
	return err
}
