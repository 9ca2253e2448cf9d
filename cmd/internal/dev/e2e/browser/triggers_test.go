//go:build e2e

package browser

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const ordersModule = `
import sqlite3

from coflux import new_rows, workflow

def connect():
    db = sqlite3.connect(":memory:")
    db.executescript("create table orders (id int); insert into orders values (1), (2)")
    return db

@workflow(on=new_rows(connect, "orders"))
def confirm(order):
    return order["id"]
`

func TestExistingRowsInWebUI(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("shop.py", ordersModule)
	n := m.Add("--repo", "shop")
	m.Ready()
	n.AwaitOutput("2 existing rows", "triggers")
	page := openTab(t, "http://"+n.Host()+"/#/home")
	page.awaitText("Waiting: choose whether to run or skip its 2 existing rows")
	page.eval(`location.hash = "#/triggers"`)
	page.awaitText("The first poll has found 2 existing rows")
	page.checkLayouts("existing-rows")
	page.answerDialogs(true)
	page.fillAndClick("Run existing")
	page.awaitText("2 runs, the latest")
}
