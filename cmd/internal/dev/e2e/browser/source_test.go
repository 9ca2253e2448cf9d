//go:build e2e

package browser

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const sourceModule = `import coflux

NOTE = "<img src=x onerror=window.injected=1> and a long line, which must not widen the page of a phone"


@coflux.task
def tax():
    pass


@coflux.workflow
def price():
    tax()
    return 1
`

// typeKey presses a key that has a default action in the browser.
func (b *tab) typeKey(text string, code int) {
	b.t.Helper()
	key := map[int]string{13: "Enter", 32: " "}[code]
	b.call("Input.dispatchKeyEvent", map[string]any{"type": "keyDown", "key": key, "text": text, "windowsVirtualKeyCode": code})
	b.call("Input.dispatchKeyEvent", map[string]any{"type": "keyUp", "key": key, "windowsVirtualKeyCode": code})
}

// TestSourceInBrowser deploys two versions from a Git repository, and views and compares their code.
func TestSourceInBrowser(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("local.py", sourceModule)
	n := m.Add("--repo", "local")
	m.Ready()
	project := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(project, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("shop.py", sourceModule)
	write("helpers.py", "RATE = 7\n")
	git := exec.Command("sh", "-c", "git init -q && git add . && git -c user.name=Ann -c user.email=ann@example.com -c commit.gpgsign=false commit -qm first && git rev-parse HEAD")
	git.Dir = project
	head, err := git.Output()
	if err != nil {
		t.Fatal(err)
	}
	commit := string(head[:7])
	deployAndRun := func() string {
		n.ExpectCLI("", "deploy", project, "--name", "shop")
		return n.ExpectCLI("^R", "submit", "shop/price")
	}
	first := deployAndRun()
	write("shop.py", strings.Replace(sourceModule, "return 1", "return 2", 1))
	write("notes.txt", "not Python")
	second, local := deployAndRun(), n.ExpectCLI("^R", "submit", "local/price")
	n.ExpectCLI(commit+`-dirty\n.* `+commit+`(\n|$)`, "deployments")

	page := openTab(t, "http://"+n.Host()+"/#/run/"+first)
	page.emulate(1200, 900, "light")
	page.awaitText("commit "+commit, "Source")
	page.checkLayouts("source-run")
	page.awaitEval("2", `document.querySelectorAll("a[href^='#/source/']").length`)
	page.eval(`document.querySelector(".attempt a").focus()`)
	page.typeKey("\r", 13)
	page.awaitText("shop version 1 (commit "+commit+")", "<img src=x", "return 1")
	page.awaitEval("def price():", `document.querySelector("mark")?.textContent`)
	page.checkLayouts("source")
	page.tabTo("File")
	page.typeKey("h", 72)
	page.awaitText("RATE = 7")
	page.awaitEval("true", `document.activeElement.matches(".source select")`)

	page.eval(`location.hash = "#/compare/` + second + `"`)
	page.awaitText("1 Python file changed", commit+" with uncommitted changes", "-    return 1", "+    return 2", "1 other file changed")
	page.checkLayouts("compare")
	page.tabTo("shop.py")
	page.typeKey("\r", 13)
	page.awaitEval("0", `document.querySelectorAll(".listing").length`)
	page.eval(`location.hash = "#/source/` + local + `/1"`)
	page.awaitText("This step used code that was not deployed")

	page.eval(`location.hash = "#/deployments"`)
	page.awaitText("commit " + commit + " with uncommitted changes")
	page.eval(`document.querySelector("main details").open = true`)
	page.checkLayouts("source-deployments")
	n.ExpectCLI("", "rollback", "shop")
	n.ExpectCLI(`3 \(as 1\) .* `+commit+`\n`, "deployments")
	n.ExpectCLI("", "deployments", "remove", "shop")
	page.eval(`location.hash = "#/source/` + first + `/1"`)
	page.awaitText("a version of shop that is no longer stored")
	if page.eval("typeof injected") != "undefined" {
		t.Error("source was run as markup")
	}
}
