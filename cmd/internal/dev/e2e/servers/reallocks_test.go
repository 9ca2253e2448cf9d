//go:build e2e

package servers

import (
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/pyexec"
)

// Each way of locking yields whether it has got the lock. Those that block give up after ten seconds.
const locksModule = `
import contextlib, fcntl, os, sqlite3, subprocess, time, urllib.parse
import pg8000.native, psycopg
from coflux import Retries, workflow

CLAIM = "select id from %s for update skip locked"


def create(url, table):
    with psycopg.connect(url) as db:
        db.execute(f"create table if not exists {table} as select generate_series(1, 5) id")
    return table


def skip_locked(url, path, table="invoices", **options):
    with psycopg.connect(url, **options) as db:
        yield len(db.execute(CLAIM % create(url, table)).fetchall()) == 5


def unix_socket(url, path):
    with psycopg.connect(url) as db:
        [directory] = db.execute("show unix_socket_directories").fetchone()
    yield from skip_locked(url, path, "by_socket", host=directory)


def pure_python(url, path):
    db = pg8000.native.Connection("shop", "127.0.0.1", "postgres", urllib.parse.urlsplit(url).port)
    db.run("begin")
    yield len(db.run(CLAIM % create(url, "by_pg8000"))) == 5


def psql(url, path):
    process = subprocess.Popen(["psql", "-qAt", url], stdin=-1, stdout=-1, start_new_session=True)
    os.write(process.stdin.fileno(), b"select pg_try_advisory_lock(1);\n")
    yield process.stdout.readline() == b"t\n"


def advisory(url, path):
    with psycopg.connect(url, autocommit=True, options="-c lock_timeout=10s") as db:
        db.execute("select pg_advisory_lock(2)")
        yield True


def sqlite(url, path, timeout=0):
    db = sqlite3.connect(path, timeout=timeout, isolation_level=None)
    db.execute("begin immediate")
    yield True


def sqlite_blocking(url, path):
    yield from sqlite(url, path, timeout=10)


def flock(url, path):
    with open(path, "w") as file:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield True


def flock_blocking(url, path):
    process = subprocess.Popen(["flock", "-w10", path, "sh", "-c", "echo; cat"], stdin=-1, stdout=-1)
    yield process.stdout.readline() == b"\n"


@workflow(retries=Retries(1, backoff=(0, 0)))
def book(way, url, directory):
    path = f"{directory}/{way}"
    with contextlib.closing(globals()[way](url, path)) as lock:
        has_lock = next(lock)
        if not os.path.exists(path + ".held"):
            open(path + ".held", "w").close()
            time.sleep(600)
        return has_lock


@workflow(retries=1)
def load(url, directory, seconds):
    """Connects only after a while, and then anew every few seconds."""
    open(f"{directory}/started", "x").close()
    time.sleep(seconds)
    while not os.path.exists(f"{directory}/stop"):
        with psycopg.connect(url) as db:
            db.execute("select pg_advisory_lock(3), pg_sleep(3)")
            open(f"{directory}/connected", "w").close()
    return True
`

// lockingMesh is a node that runs nothing itself.
type lockingMesh struct {
	*e2e.Mesh
	node     *e2e.Node
	url, dir string
}

func startLockingMesh(t *testing.T) lockingMesh {
	m := lockingMesh{url: startPostgres(t, realProgram(t, "initdb")), dir: t.TempDir(), Mesh: e2e.NewMesh(t)}
	m.Write("locks.py", locksModule)
	m.node = m.Add()
	m.Ready()
	return m
}

func (m lockingMesh) startWorker(name string) *e2e.Proc {
	python := driversPython(m.T)
	return m.LaunchWorker(m.node.Host(), name+".log",
		"--path", m.Code, "--python", python, "--concurrency", "20", "locks")
}

func (m lockingMesh) awaitFile(name string, timeout time.Duration) {
	m.T.Helper()
	e2e.Await(m.T, timeout, func() string {
		if _, err := os.Stat(filepath.Join(m.dir, name)); err != nil {
			return err.Error()
		}
		return ""
	})
}

// A worker hangs, while its tasks still reach the database. Only its supervisor can end their locks.
func TestReplacementMeetsNoLocks(t *testing.T) {
	t.Parallel()
	m := startLockingMesh(t)
	first := m.startWorker("first")
	m.AwaitAgents(m.node, 1)
	runs := map[string]string{}
	for _, way := range []string{
		"skip_locked", "unix_socket", "pure_python", "psql", "advisory",
		"sqlite", "sqlite_blocking", "flock", "flock_blocking",
	} {
		runs[way] = e2e.SubmitNoWait(m.node, "locks/book",
			strconv.Quote(way), strconv.Quote(m.url), strconv.Quote(m.dir))
		m.awaitFile(way+".held", e2e.WaitTimeout)
	}
	m.startWorker("second")
	m.AwaitAgents(m.node, 2)
	first.Signal(t, syscall.SIGSTOP)
	defer first.Signal(t, syscall.SIGCONT)
	for way, run := range runs {
		t.Log(way)
		m.node.ExpectResult(run, "true")
	}
}

func TestLongJobWithConnectionsOutlastsOutage(t *testing.T) {
	t.Parallel()
	m := startLockingMesh(t)
	m.startWorker("worker")
	m.AwaitAgents(m.node, 1)
	delay := strconv.Itoa(int(pyexec.LockLease.Seconds()))
	run := e2e.SubmitNoWait(m.node, "locks/load", strconv.Quote(m.url), strconv.Quote(m.dir), delay)
	m.awaitFile("connected", pyexec.LockLease+e2e.WaitTimeout)
	time.Sleep(5 * time.Second) // until it has its lease
	m.node.HardKill()
	time.Sleep(time.Minute)
	m.node.Start()
	m.Leader()
	m.Must(os.WriteFile(filepath.Join(m.dir, "stop"), nil, 0o600))
	m.node.ExpectResult(run, "true") // a second attempt would fail
}
