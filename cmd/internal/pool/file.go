package pool

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/text/decode"
	"github.com/coflux-mesh/coflux/node/text/suggest"
	"github.com/coflux-mesh/coflux/scheduler/pools"
)

// File is a pool file, with its defaults filled in. Its paths are absolute.
type File struct {
	Name string
	Spec state.PoolSpec
	// Host lists the nodes as the workers reach them, or is "" for those of the launcher.
	Host         string
	WorkerArgs   []string
	PollInterval time.Duration

	checkpointGrace, lease int64 // in milliseconds

	path, dir  string // of the file
	fileDigest string // from readDigest
	driver     string // the name of a built-in driver, or the path of a program
	template   string // the path
	text       string // of the template
	image      string
	args       []string
	program    string
	logDir     string
	cacheDir   string // as the workers see it
}

// fileKey is a key of a pool file.
type fileKey struct {
	name  string
	parse func(f *File, value any) error
	// drivers lists the kinds of drivers that use it, or is nil for all. required reports that they need it.
	drivers  []string
	required bool
}

// ownDriver is the kind of a driver that is a user's program.
const ownDriver = "program"

var builtInDrivers = []string{"slurm", "kubernetes", "podman", "docker", "process"}

var fileKeys = []fileKey{
	{name: "driver", parse: (*File).parseDriver, required: true},
	{name: "name", parse: func(f *File, v any) error { return parseString(v, &f.Name) }},
	{name: "max-workers", parse: func(f *File, v any) error { return parseInt(v, &f.Spec.MaxWorkers) }, required: true},
	{name: "time-limit", parse: func(f *File, v any) error { return parseDuration(v, &f.Spec.TimeLimit) }, required: true},
	{name: "max-pending", parse: func(f *File, v any) error { return parseInt(v, &f.Spec.MaxPending) }},
	{name: "max-hours-per-day", parse: func(f *File, v any) error { return parseHours(v, &f.Spec.MaxPerDay) }},
	{name: "idle-timeout", parse: func(f *File, v any) error { return parseDuration(v, &f.Spec.IdleTimeout) }},
	{name: "checkpoint-grace", parse: func(f *File, v any) error { return parseDuration(v, &f.checkpointGrace) }},
	{name: "lease", parse: func(f *File, v any) error { return parseDuration(v, &f.lease) }},
	{name: "scale-up-delay", parse: func(f *File, v any) error { return parseDuration(v, &f.Spec.ScaleUpDelay) }},
	{name: "poll-interval", parse: (*File).parsePollInterval},
	{name: "concurrency", parse: func(f *File, v any) error { return parseInt(v, &f.Spec.Slots) }},
	{name: "resources", parse: func(f *File, v any) error { return parseResources(v, &f.Spec.Resources) }},
	{name: "provides", parse: func(f *File, v any) error { return parseTags(v, &f.Spec.Provides) }},
	{name: "accepts", parse: func(f *File, v any) error { return parseTags(v, &f.Spec.Accepts) }},
	{name: "python", parse: func(f *File, v any) error { return parseString(v, &f.Spec.Python) }},
	{name: "platform", parse: (*File).parsePlatform},
	{name: "host", parse: (*File).parseHost},
	{name: "worker-args", parse: (*File).parseWorkerArgs},
	{name: "cache-dir", parse: (*File).parseCacheDir},
	{name: "template", parse: (*File).parseTemplate, drivers: []string{"slurm", "kubernetes"}, required: true},
	{name: "image", parse: (*File).parseImage, drivers: []string{"podman", "docker"}, required: true},
	{name: "args", parse: func(f *File, v any) error { return parseStrings(v, &f.args) }, drivers: []string{"podman", "docker"}},
	{name: "program", parse: func(f *File, v any) error { return parseString(v, &f.program) }, drivers: []string{"slurm", "podman", "docker", "process"}},
	{name: "log-dir", parse: func(f *File, v any) error { return f.parsePath(v, &f.logDir) }, drivers: []string{"slurm", "process"}},
}

// Load reads a pool file. checkWorkerArgs validates the flags for its workers.
func Load(path string, checkWorkerArgs func([]string) error) (*File, error) {
	text, err := decode.File(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the pool file: %w", err)
	}
	var values map[string]toml.Primitive
	meta, err := toml.Decode(text, &values)
	if parseErr, ok := errors.AsType[toml.ParseError](err); ok {
		lines := strings.Split(text, "\n")
		line := strings.TrimSpace(lines[min(max(parseErr.Position.Line, 1), len(lines))-1])
		return nil, clierr.WithHint(fmt.Errorf("%s:%d: '%.100s' is not valid TOML: %s", path, parseErr.Position.Line, line, parseErr.Message),
			`names, durations and sizes need quotes, as in time-limit = "4h"`)
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	f := &File{Name: strings.ToLower(strings.ReplaceAll(strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)), "_", "-"))}
	if f.dir, err = filepath.Abs(filepath.Dir(path)); err != nil {
		return nil, err
	}
	err = f.parse(meta, values)
	if argsErr := checkWorkerArgs(f.WorkerArgs); err == nil && argsErr != nil {
		err = &pools.PoolSpecError{Key: "worker-args", Problem: "is invalid: " + argsErr.Error()}
	}
	if specErr, ok := errors.AsType[*pools.PoolSpecError](err); ok {
		return nil, fmt.Errorf("%s%s: %w", path, lineOf(meta, values, specErr.Key), err)
	}
	f.path = filepath.Join(f.dir, filepath.Base(path))
	f.fileDigest = f.readDigest()
	// Pending jobs keep their place in the queue if only the pool's limits change.
	f.Spec.Digest = fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendf(nil, "%q", []any{f.driver, f.text, f.image, f.args, f.program, f.logDir, f.Host, f.Spec.Python, f.Spec.Platform, f.workerArgs("")})))
	return f, err
}

// readDigest returns a hash of the file and its template as they are on disk now.
func (f *File) readDigest() string {
	text, _ := os.ReadFile(f.path) // a missing file only changes the hash
	template, _ := os.ReadFile(f.template)
	return fmt.Sprintf("%.16x", sha256.Sum256(slices.Concat(text, []byte{0}, template)))
}

// failingValue makes the TOML decoder report the position of a key.
type failingValue struct{}

func (*failingValue) UnmarshalTOML(any) error { return errors.ErrUnsupported }

// lineOf returns a suffix such as ":7" for a key, or "" if the file lacks it.
func lineOf(meta toml.MetaData, values map[string]toml.Primitive, key string) string {
	value, found := values[key]
	if !found {
		return ""
	}
	parseErr, _ := errors.AsType[toml.ParseError](meta.PrimitiveDecode(value, &failingValue{}))
	if parseErr.Position.Line > 0 {
		return fmt.Sprintf(":%d", parseErr.Position.Line)
	}
	var inner map[string]toml.Primitive // a table that only dotted keys define has no position
	if meta.PrimitiveDecode(value, &inner) != nil || len(inner) == 0 {
		return ""
	}
	return lineOf(meta, inner, slices.Min(slices.Collect(maps.Keys(inner))))
}

func (f *File) parse(meta toml.MetaData, values map[string]toml.Primitive) error {
	var names []string
	for _, key := range fileKeys {
		names = append(names, key.name)
	}
	for _, key := range meta.Keys() {
		if !slices.Contains(names, key[0]) {
			hint := "valid keys are " + strings.Join(names, ", ")
			if closest := suggest.Closest(strings.ToLower(strings.ReplaceAll(key[0], "_", "-")), names); closest != "" {
				hint = "did you mean " + closest + "?"
			} else if slices.Contains([]string{state.ResourceCPU, state.ResourceMemory, state.ResourceGPU}, key[0]) {
				hint = "put it in resources = {...}"
			}
			return &pools.PoolSpecError{Key: key[0], Problem: "is not a key of a pool file: " + hint}
		}
		if len(key) > 1 && slices.Contains(names, key[1]) && key[0] == "resources" {
			return &pools.PoolSpecError{Key: key[0], Problem: "contains the key " + key[1] + ": move that above the table"}
		}
	}
	for _, key := range fileKeys {
		primitive, found := values[key.name]
		var value any
		var err error
		switch applies := key.drivers == nil || slices.Contains(key.drivers, f.Spec.Driver); {
		case !found && applies && key.required:
			err = errors.New("is required")
		case !found:
		case !applies:
			err = fmt.Errorf("is only for the drivers %s", strings.Join(key.drivers, ", "))
		default:
			err = cmp.Or(meta.PrimitiveDecode(primitive, &value), key.parse(f, value))
		}
		if err != nil {
			return &pools.PoolSpecError{Key: key.name, Problem: err.Error()}
		}
	}
	f.setDefaults(values)
	if f.Spec.Driver == "slurm" && f.Spec.TimeLimit%time.Minute.Milliseconds() != 0 {
		return &pools.PoolSpecError{Key: "time-limit", Problem: "must be whole minutes for Slurm"}
	}
	return cmp.Or(pools.CheckPoolName(f.Name), pools.CheckPoolSpec(f.Spec), pools.CheckHandover(millis(f.Spec.TimeLimit), millis(f.checkpointGrace), millis(f.lease)))
}

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

// stopSeconds returns how long an engine should wait between SIGTERM and SIGKILL.
func (f *File) stopSeconds() int64 { return max(f.checkpointGrace/1000, 20) + 10 }

func (f *File) setDefaults(values map[string]toml.Primitive) {
	s := &f.Spec
	lacks := func(key string) bool { _, found := values[key]; return !found }
	if lacks("max-pending") {
		s.MaxPending = min(s.MaxWorkers, 10)
	}
	if lacks("concurrency") {
		s.Slots = max(1, int(s.Resources[state.ResourceCPU]/state.AmountUnit))
	}
	if lacks("idle-timeout") {
		s.IdleTimeout = min((5 * time.Minute).Milliseconds(), s.TimeLimit/4)
	}
	if lacks("scale-up-delay") {
		s.ScaleUpDelay = (10 * time.Second).Milliseconds()
	}
	if s.Driver == "slurm" || s.Driver == ownDriver { // a shared controller must not be polled often
		f.PollInterval = cmp.Or(f.PollInterval, 30*time.Second)
	}
	f.PollInterval = cmp.Or(f.PollInterval, 5*time.Second)
}

func (f *File) parseDriver(value any) error {
	if err := parseString(value, &f.driver); err != nil {
		return err
	}
	if name := strings.ToLower(f.driver); slices.Contains(builtInDrivers, name) {
		f.driver, f.Spec.Driver = name, name
		return nil
	}
	if !strings.ContainsAny(f.driver, `/\`) {
		return fmt.Errorf("must be one of %s, or the path of a program, such as ./%s", strings.Join(builtInDrivers, ", "), f.driver)
	}
	f.Spec.Driver = ownDriver
	if err := f.parsePath(value, &f.driver); err != nil {
		return err
	}
	if _, err := exec.LookPath(f.driver); err != nil {
		return fmt.Errorf("must be an executable file: %w", err)
	}
	return nil
}

// parsePath parses a path relative to the pool file or to ~.
func (f *File) parsePath(value any, path *string) error {
	if err := parseString(value, path); err != nil {
		return err
	}
	if rest, ok := strings.CutPrefix(*path, "~/"); ok {
		home, err := os.UserHomeDir()
		*path = filepath.Join(home, rest)
		return err
	}
	if !filepath.IsAbs(*path) {
		*path = filepath.Join(f.dir, *path)
	}
	return nil
}

func (f *File) parseCacheDir(value any) error {
	switch path, _ := value.(string); {
	case strings.Contains(path, "$"):
		return errors.New("does not expand variables: write the full path")
	case path != "" && !strings.HasPrefix(path, "/") && slices.Contains([]string{"kubernetes", "podman", "docker"}, f.Spec.Driver):
		return errors.New("must be an absolute path in a volume of the container")
	case strings.HasPrefix(path, "/"): // also if the launcher runs on Windows
		return parseString(value, &f.cacheDir)
	}
	return f.parsePath(value, &f.cacheDir)
}

func (f *File) parseTemplate(value any) (err error) {
	if err := f.parsePath(value, &f.template); err != nil {
		return err
	}
	if f.text, err = decode.File(f.template); err != nil {
		return fmt.Errorf("cannot be read: %w", err)
	}
	if f.text = strings.ReplaceAll(f.text, "\r\n", "\n"); f.Spec.Driver == "slurm" {
		return checkBatchScript(f.text)
	}
	return nil
}

func (f *File) parseImage(value any) error {
	if err := parseString(value, &f.image); err != nil || !strings.HasPrefix(f.image, "-") {
		return err
	}
	return errors.New("must be the name of an image: put flags in args")
}

var platformPattern = regexp.MustCompile(`^\w+ (glibc|musl) \d+(\.\d+)+$`)

func (f *File) parsePlatform(value any) error {
	if err := parseString(value, &f.Spec.Platform); err != nil || platformPattern.MatchString(f.Spec.Platform) {
		return err
	}
	return errors.New(`must be like "x86_64 glibc 2.28", as 'coflux pools check' prints it`)
}

func (f *File) parseHost(value any) error {
	var hosts []string
	if parseString(value, &f.Host) == nil {
		return nil
	}
	if parseStrings(value, &hosts) != nil || len(hosts) == 0 {
		return errors.New(`must list the nodes, such as "m1,m2,m3"`)
	}
	f.Host = strings.Join(hosts, ",")
	return nil
}

func (f *File) parsePollInterval(value any) error {
	var ms int64
	if err := parseDuration(value, &ms); err != nil {
		return err
	}
	if f.PollInterval = time.Duration(ms) * time.Millisecond; f.PollInterval < time.Second || f.PollInterval > 10*time.Minute {
		return errors.New("must be from 1s to 10m")
	}
	return nil
}

func (f *File) parseWorkerArgs(value any) error {
	if err := parseStrings(value, &f.WorkerArgs); err != nil {
		return err
	}
	for _, arg := range f.WorkerArgs { // the mesh plans with the values in the pool file
		if name, _, _ := strings.Cut(arg, "="); slices.Contains(ticketFlags, name) {
			return fmt.Errorf("must not have %s, which the pool sets from the other keys", name)
		}
	}
	return nil
}

// SharesNetwork reports whether the workers are known to use the network of the launcher's machine.
func (f *File) SharesNetwork() bool {
	return f.Spec.Driver == "process" || slices.ContainsFunc(f.args, func(arg string) bool { return arg == "host" || strings.HasSuffix(arg, "=host") })
}
