// Testrun runs tests for the scripts in .ci, and applies the retry policy in CONTRIBUTING.md. Run it
// in the root directory of the repository, through the functions in .ci/lib.sh.
//
//	testrun test FLAG... -- PACKAGE...    run go test
//	testrun sample [FLAG...]              run the end-to-end tests in .ci/sample
//	testrun shard NAME [FLAG...]          run the Go tests that .ci/shards assigns to a shard
//	testrun retry NAME COMMAND...         run any other check
//
// It logs retries in the file $COFLUX_CI_FLAKY, on lines that start with $COFLUX_CI_RUN. It appends
// the durations of tests to the file $COFLUX_CI_DURATIONS, if that is set.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
)

// exitIncomplete is the exit status of a check that this machine cannot run, as in .ci/lib.sh.
const exitIncomplete = 77

func main() {
	r := &runner{
		out: os.Stdout, goTest: goTest, durations: os.Getenv("COFLUX_CI_DURATIONS"),
		retries: retryLog{path: os.Getenv("COFLUX_CI_FLAKY"), run: os.Getenv("COFLUX_CI_RUN")},
	}
	if err := r.dispatch(os.Args[1:]); err != nil {
		fmt.Println("--", err)
		if errors.Is(err, errIncomplete) {
			os.Exit(exitIncomplete)
		}
		os.Exit(1)
	}
}

func (r *runner) dispatch(args []string) error {
	separator := slices.Index(args, "--")
	switch {
	case separator > 0 && args[0] == "test":
		_, err := r.test(args[1:separator], args[separator+1:])
		return err
	case len(args) >= 1 && args[0] == "sample":
		samples, err := readSample(os.DirFS("."))
		if err != nil {
			return err
		}
		return r.sample(samples, args[1:])
	case len(args) >= 2 && args[0] == "shard":
		table, err := readTable(os.DirFS("."))
		if err != nil {
			return err
		}
		return r.shard(table, args[1], args[2:])
	case len(args) >= 3 && args[0] == "retry":
		return r.check(args[1], func() error { return execute(os.Stdout, args[2:]) })
	}
	return errors.New("invalid arguments: see go doc ./cmd/internal/dev/testrun")
}

func goTest(events io.Writer, args []string) error {
	return execute(events, append([]string{"go", "test", "-json"}, args...))
}

func execute(stdout io.Writer, argv []string) error {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = stdout, os.Stderr
	return cmd.Run()
}
