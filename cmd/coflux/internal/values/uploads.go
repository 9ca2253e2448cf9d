package values

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// fileSchema is the subset of a JSON schema needed to find where it accepts files.
type fileSchema struct {
	Title string       `json:"title"`
	AnyOf []fileSchema `json:"anyOf"`
	Items *fileSchema  `json:"items"`
}

func (s fileSchema) acceptsFile() bool {
	return s.Title == client.FileTitle || slices.ContainsFunc(s.AnyOf, fileSchema.acceptsFile)
}

func (s fileSchema) acceptsFileList() bool {
	return s.Items != nil && s.Items.acceptsFile() || slices.ContainsFunc(s.AnyOf, fileSchema.acceptsFileList)
}

func parseFileSchema(p client.Parameter) (s fileSchema) {
	_ = json.Unmarshal(p.Schema, &s) // a parameter without a schema accepts no files
	return s
}

// Uploader uploads the files named on the command line.
type Uploader struct {
	C         *client.Client
	Workspace string
}

// Arguments uploads the files passed to file parameters, and returns the arguments with each path
// replaced by its upload. If the last parameter accepts a list of files, it receives all remaining
// arguments.
func (u Uploader) Arguments(ctx context.Context, parameters []client.Parameter, args, named []string) (_, _ []string, err error) {
	args, named = slices.Clone(args), slices.Clone(named)
	if last := len(parameters) - 1; last >= 0 && len(args) > len(parameters) && parseFileSchema(parameters[last]).acceptsFileList() {
		list, _ := json.Marshal(args[last:]) // marshaling strings cannot fail
		args = append(args[:last], string(list))
	}
	for i, p := range parameters {
		if i < len(args) {
			if args[i], err = u.Argument(ctx, p, args[i]); err != nil {
				return nil, nil, err
			}
		}
		for j, arg := range named {
			if value, ok := strings.CutPrefix(arg, p.Name+"="); ok {
				if value, err = u.Argument(ctx, p, value); err != nil {
					return nil, nil, err
				}
				named[j] = p.Name + "=" + value
			}
		}
	}
	return args, named, nil
}

// Argument is like Arguments for one argument.
func (u Uploader) Argument(ctx context.Context, p client.Parameter, arg string) (string, error) {
	s := parseFileSchema(p)
	if !s.acceptsFile() && !s.acceptsFileList() {
		return arg, nil
	}
	paths, single := []string{arg}, s.acceptsFile()
	if _, err := os.Stat(arg); err != nil {
		var list []string
		switch {
		case s.acceptsFileList() && json.Unmarshal([]byte(arg), &list) == nil && list != nil:
			paths, single = list, false
		case arg == "None" || json.Valid([]byte(arg)):
			return arg, nil // no file, or an earlier upload
		}
	}
	if runtime.GOOS == "windows" && s.acceptsFileList() {
		paths = expandWildcards(paths)
		single = single && len(paths) == 1
	}
	files := make([]client.File, len(paths))
	for i, path := range paths {
		var err error
		if files[i], err = u.upload(ctx, path); err != nil {
			return "", fmt.Errorf("cannot upload the file for argument %s: %w", p.Name, err)
		}
	}
	var value any = files
	if single {
		value = files[0]
	}
	text, err := json.Marshal(value)
	return string(text), err
}

// expandWildcards does what the shells of Windows leave to programs. A pattern without matches is
// kept, so that an error names it.
func expandWildcards(patterns []string) (paths []string) {
	for _, pattern := range patterns {
		literalBrackets := strings.ReplaceAll(pattern, "[", "[[]")
		matches, _ := filepath.Glob(literalBrackets) // an invalid pattern has no matches
		if len(matches) == 0 || !strings.ContainsAny(pattern, "*?") {
			matches = []string{pattern}
		}
		paths = append(paths, matches...)
	}
	return paths
}

func (u Uploader) upload(ctx context.Context, path string) (client.File, error) {
	info, err := os.Stat(path)
	if err != nil {
		return client.File{}, err
	}
	if !info.Mode().IsRegular() {
		return client.File{}, fmt.Errorf("%s is a directory, a pipe or a device", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return client.File{}, err
	}
	defer f.Close()
	return u.C.Upload(ctx, u.Workspace, filepath.Base(path), io.NewSectionReader(f, 0, info.Size()))
}
