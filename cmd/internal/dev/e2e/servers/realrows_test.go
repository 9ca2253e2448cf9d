//go:build e2e

package servers

import (
	"fmt"
	"io"
	"net/url"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// startPostgres starts a server from the directory of initdb, and returns its URL.
func startPostgres(t *testing.T, initdb string) string {
	t.Helper()
	s := newRealServer(t)
	s.run(initdb, "--no-sync", "--auth=trust", "--username=shop", "--encoding=UTF8", "--locale=C", "data")
	binDir, port := filepath.Dir(initdb), strconv.Itoa(s.port)
	s.start(syscall.SIGQUIT, filepath.Join(binDir, "postgres"), "-D", "data", "-F", "-h", "127.0.0.1", "-p", port, "-k", s.dir)
	url := "postgresql://shop@127.0.0.1:" + port + "/postgres"
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if out, err := exec.Command(filepath.Join(binDir, "pg_isready"), "-d", url).CombinedOutput(); err != nil {
			return string(out)
		}
		return ""
	})
	return url
}

func TestNewRowsWithPostgres(t *testing.T) {
	t.Parallel()
	server, err := url.Parse(startPostgres(t, realProgram(t, "initdb")))
	if err != nil {
		t.Fatal(err)
	}
	testDrivers(t, "postgres", server.Port(), "psycopg", "psycopg2", "pg8000", "pyodbc")
}

func TestNewRowsWithMariaDB(t *testing.T) {
	t.Parallel()
	port := startMariaDB(t, realProgram(t, "mariadb-install-db"), realProgram(t, "mariadbd"))
	testDrivers(t, "mariadb", port, "pymysql", "mysql.connector", "pyodbc")
}

func TestNewRowsWithSQLite(t *testing.T) {
	t.Parallel()
	realProgram(t, "odbcinst") // it has registered the ODBC drivers
	testDrivers(t, "sqlite", filepath.Join(t.TempDir(), "shop.db"), "sqlite3", "pyodbc")
}

// testDrivers runs the same tests of new_rows with each driver of a database.
func testDrivers(t *testing.T, database, address string, drivers ...string) {
	t.Helper()
	for _, driver := range drivers {
		t.Run(driver, func(t *testing.T) { runServerScript(t, "rows.py", database, driver, address) })
	}
}

// startMariaDB starts a server, and returns its port.
func startMariaDB(t *testing.T, install, mariadbd string) string {
	t.Helper()
	s := newRealServer(t)
	data := "--datadir=" + filepath.Join(s.dir, "data")
	s.run(install, "--no-defaults", data, "--auth-root-authentication-method=normal", "--skip-name-resolve")
	s.start(syscall.SIGKILL, mariadbd, "--no-defaults", data, "--bind-address=127.0.0.1", "--port="+strconv.Itoa(s.port),
		"--socket="+filepath.Join(s.dir, "socket"), "--skip-name-resolve", "--innodb-flush-log-at-trx-commit=0")
	return strconv.Itoa(s.port)
}

// The documentation example starts one run per order, while transactions commit out of order and
// the node is killed.
func TestNewRowsOnOneNode(t *testing.T) {
	t.Parallel()
	url, psql := startPostgres(t, realProgram(t, "initdb")), realProgram(t, "psql")
	sql := func(statement string) {
		t.Helper()
		runProgram(t, "", psql, "-X", url, "-c", statement)
	}
	insert := func(customer string) string { return "insert into orders (customer) values ('" + customer + "');" }
	sql(`create table orders (id serial primary key, customer text, total numeric default 1.10,
		created_at timestamptz default now(), token uuid default gen_random_uuid(), scan bytea default 'abc');
		create table events (id int primary key); insert into events select generate_series(2, 2501)`)

	m := e2e.NewMesh(t)
	code := strings.Replace(sourcesExample(t, "new_rows"), `"orders",`, `"orders", every=1, name="orders", expect="0 8 * * *",`, 1) + holdPolls + `
hold(confirm.on)

@workflow(on=new_rows(connect, "events", every=1, batch=True, max_per_poll=1500, lookback=0, existing=True, secrets="SHOP_DB"))
def count(events: list[dict]):
    return len(events)
`
	m.Write("shop.py", code)
	n := m.Add("--repo", "shop", "--python", driversPython(t))
	m.Ready()
	if err := n.Client.SetSecret(t.Context(), m.Workspace, "SHOP_DB", url); err != nil {
		t.Fatal(err)
	}
	n.AwaitOutput(`Polled .*found nothing`, "triggers", "inspect", "confirm") // so that no order counts as existing
	runs := &runOutcomes{m: m}
	runs.expect("count 1500", "count 1000")
	runs.expectNoMore("shop/count") // by now, the trigger tracks only the newest 1,000 events

	slowTransaction := exec.CommandContext(t.Context(), psql, "-X", "-v", "ON_ERROR_STOP=1", url)
	session, err := slowTransaction.StdinPipe()
	if err == nil {
		err = slowTransaction.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintln(session, "begin;", insert("Late"))
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if out, _ := exec.Command(psql, "-XAt", url, "-c", "select is_called from orders_id_seq").Output(); string(out) != "t\n" {
			return "the open transaction has not been assigned an order ID yet"
		}
		return ""
	})
	sql("begin;" + insert("Never") + "rollback;")
	sql(insert("Ada"))
	runs.expect(`confirm "thanks, Ada"`)

	killDuringPoll(m, func() { sql(insert("Bo")) })
	runs.expect(`confirm "thanks, Bo"`)
	killBetweenPolls(m, func() {
		_, _ = io.WriteString(session, "commit;\n")
		session.Close()
		if err := slowTransaction.Wait(); err != nil {
			t.Fatal(err)
		}
		sql(insert("Cy") + "update orders set total = 2; insert into events values (1), (2502)")
	})
	runs.expect(`confirm "thanks, Late"`, `confirm "thanks, Cy"`, "count 1", "count failed: .*1 row of events with id <= 1501 appeared.*")
	runs.expectNoMore("shop/confirm")
	n.ExpectCLI(`new_rows\(orders\)`, "triggers")

	// With name=, a renamed workflow continues where the old one left off.
	killBetweenPolls(m, func() {
		m.Write("shop.py", strings.ReplaceAll(code, "confirm", "thank"))
		sql(insert("Di"))
	})
	runs.expect(`thank "thanks, Di"`)
	runs.expectNoMore("shop/thank")
}
