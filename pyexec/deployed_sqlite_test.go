package pyexec

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/project"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

const databaseModule = `
import pathlib, sqlite3, coflux
HERE = pathlib.Path(__file__).parent
PATH = HERE / "visits.db"

db = sqlite3.connect(PATH)
db.executescript("create table if not exists visits (n); delete from visits; insert into visits values (1)")
db.close()

class Cursor(sqlite3.Cursor):
    pass

@coflux.task
def run(code):
    with sqlite3.connect(PATH) as db:
        exec(code, globals(), locals())
        return db.execute("select count(*) from visits").fetchone()[0]
`

func TestDeployedDatabasesCannotChange(t *testing.T) {
	forEachMode(t, func(t *testing.T, mode func(*Config)) {
		dir := source(t, map[string]string{"visits.py": databaseModule, project.LayoutFile: `{"annotations":2}`})
		e := newEngine(t, mode)
		code := Code{Name: "v1", Dir: dir, Path: []string{dir}, Modules: []string{"visits"}}
		if _, err := e.pool.Catalog.Load(t.Context(), code); err != nil {
			t.Fatal(err)
		}
		job := func(code string) protocol.Job {
			return protocol.Job{Code: "v1", Module: "visits", Target: "run", Arguments: values(t, code)}
		}
		const insert = "'insert into visits values (2)'"
		const fill = ".executescript('create table t (n); insert into t values (1)')"
		for _, code := range []string{
			"db.execute(" + insert + ")",
			"db.executescript('update visits set n = 3')",
			"db.cursor().executemany('delete from visits where n = ?', [[1]])",
			"db.cursor(Cursor).execute('drop table visits')",
			"sqlite3.dbapi2.connect(PATH.as_uri() + '?mode=rw', uri=True).execute(" + insert + ")",
			"import os; os.chdir(HERE); sqlite3.connect('new.db')" + fill,
		} {
			h := e.start(job(code)).wait(t)
			if h.res.Error == nil || !strings.Contains(h.res.Error.Message, "outside of the project") {
				t.Errorf("%s: %s", code, h.summary())
			}
		}
		for _, code := range []string{
			"db.execute('pragma journal_mode = wal'); db.execute('create table if not exists visits (n)')",
			"db.executescript('create temp table t (n); insert into t select * from visits')",
			"sqlite3.connect('scratch.db')" + fill,
			"sqlite3.connect(':memory:')" + fill,
			"sqlite3.connect('" + filepath.Join(t.TempDir(), "elsewhere.db") + "')" + fill,
		} {
			e.expect(job(code), "1")
		}
		old := job("db.execute(" + insert + ")")
		old.OldRun = true
		e.expect(old, "2")
	})
}
