//go:build e2e

package servers

import (
	"strconv"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const queriesModule = `
import psycopg, pymysql
from coflux import ExecutionTimeout, task, workflow

INSERT = "insert into booked select 1 from pg_sleep(600)"


@task(timeout=3, retries=1, concurrency={"warehouse": 1})
def book(url):
    with psycopg.connect(url, autocommit=True) as db:
        db.execute(INSERT)


@task(timeout=3)
async def book_async(url):
    async with await psycopg.AsyncConnection.connect(url, autocommit=True) as db:
        await db.execute(INSERT)


@workflow
def postgres(url):
    with psycopg.connect(url, autocommit=True) as db:
        db.execute("create table booked (i int)")
        counts = []
        for call in book, book_async:
            try:
                call(url)
            except ExecutionTimeout:
                active = "select count(*) from pg_stat_activity where state = 'active' and query = %s"
                counts += db.execute(active, [INSERT]).fetchone()
        return [*counts, *db.execute("select count(*) from booked").fetchone()]


def connect(port):
    return pymysql.connect(host="127.0.0.1", port=port, user="root", autocommit=True)


@task(timeout=5)
def compute(port):
    with connect(port) as db:
        db.cursor().execute("select benchmark(1e12, md5(rand()))")


@workflow
def mariadb(port):
    try:
        compute(port)
    except ExecutionTimeout:
        active = "select id from information_schema.processlist where info like 'select benchmark%'"
        return connect(port).cursor().execute(active)
`

// TestTimedOutQueries checks what retries.md says about psycopg and PyMySQL.
func TestTimedOutQueries(t *testing.T) {
	t.Parallel()
	url := startPostgres(t, realProgram(t, "initdb"))
	port := startMariaDB(t, realProgram(t, "mariadb-install-db"), realProgram(t, "mariadbd"))
	m := e2e.NewMesh(t)
	m.Write("queries.py", queriesModule)
	n := m.Add("--repo", "queries", "--python", driversPython(t), "--kill-grace", "10m")
	m.Ready()
	n.ExpectResult(e2e.SubmitNoWait(n, "queries/postgres", strconv.Quote(url)), "[0,0,0]")
	n.ExpectResult(e2e.SubmitNoWait(n, "queries/mariadb", port), "1")
}
