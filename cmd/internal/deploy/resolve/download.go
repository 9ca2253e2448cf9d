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
	"time"
)

// downloadClient returns a client for web and file URLs. It uses the proxy set in the environment.
func downloadClient() *http.Client {
	t := &http.Transport{Proxy: http.ProxyFromEnvironment, ResponseHeaderTimeout: time.Minute}
	t.RegisterProtocol("file", http.NewFileTransport(http.Dir("/")))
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

func (w Wheel) download(ctx context.Context, source string, dst *os.File) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, source, nil)
	if err != nil {
		return err
	}
	w.creds.authorize(req)
	res, err := downloadClient().Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode == http.StatusUnauthorized {
		if stored := w.creds.fromStore(ctx, req.URL); len(stored) > 0 {
			req.Header = stored.Clone()
			if res, err = downloadClient().Do(req); err != nil {
				return err
			}
			defer res.Body.Close()
		}
	}
	if res.StatusCode == http.StatusUnauthorized {
		return fmt.Errorf("%s returned %s: include the username and password in the index URL, or add them to .netrc", source, res.Status)
	}
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s returned %s", source, res.Status)
	}
	if err := errors.Join(dst.Truncate(0), rewind(dst)); err != nil {
		return err
	}
	sum := sha256.New()
	if _, err := io.Copy(io.MultiWriter(dst, sum), res.Body); err != nil {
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
