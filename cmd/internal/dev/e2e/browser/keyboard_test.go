//go:build e2e

package browser

import (
	"os"
	"path/filepath"
	"strconv"
)

// controlName is a JavaScript function that returns the accessible name of a control.
const controlName = `((e) => (e.ariaLabel ?? (e.labels?.[0] ?? e).innerText ?? "").trim())`

// tabTo presses Tab until the focus is on a control whose name starts with name.
func (b *tab) tabTo(name string) {
	b.t.Helper()
	const maxTabStops = 200
	matches := `((e) => e.matches(":is(main, .confirmation) :is(button, input, select, textarea, summary)") && ` + controlName + `(e).startsWith(` + strconv.Quote(name) + `))`
	b.awaitEval("true", `[...document.querySelectorAll(":is(main, .confirmation) *")].some(`+matches+`)`)
	b.awaitEval("0", `document.querySelectorAll("body:not(:has(.confirmation)) main [aria-disabled=true]").length`) // a report would take the focus
	for range maxTabStops {
		if b.eval(matches+`(document.activeElement)`) == "true" {
			return
		}
		b.call("Input.dispatchKeyEvent", map[string]any{"type": "rawKeyDown", "key": "Tab", "windowsVirtualKeyCode": 9})
	}
	b.t.Fatalf("Tab does not reach %q", name)
}

// typeAndPress uses only the keyboard to replace the text of fields, given as pairs of a name and a
// text, and to press a button.
func (b *tab) typeAndPress(button string, fields ...string) {
	b.t.Helper()
	for i := 0; i < len(fields); i += 2 {
		b.tabTo(fields[i])
		b.call("Input.dispatchKeyEvent", map[string]any{"type": "rawKeyDown", "key": "a", "commands": []string{"selectAll", "deleteBackward"}})
		b.call("Input.insertText", map[string]any{"text": fields[i+1]})
	}
	b.tabTo(button)
	b.call("Input.dispatchKeyEvent", map[string]any{"type": "keyDown", "key": "Enter", "text": "\r", "windowsVirtualKeyCode": 13})
}

// answerDialogs accepts or declines every dialog from now on, and records their text in
// window.questions.
func (b *tab) answerDialogs(answer bool) {
	b.t.Helper()
	b.eval(`window.questions = "";
	window.dialogObserver?.disconnect();
	window.dialogObserver = new MutationObserver(() => {
	  const dialog = document.querySelector(".confirmation[open]");
	  if (!dialog) return;
	  questions += dialog.innerText;
	  dialog.querySelector(` + strconv.FormatBool(answer) + ` ? ".primary" : "[type=button]").click();
	});
	dialogObserver.observe(document.body, { childList: true })`)
}

// awaitQuestion waits until answerDialogs has answered a dialog that contains text.
func (b *tab) awaitQuestion(text string) {
	b.t.Helper()
	b.awaitEval("found", `questions.includes(`+strconv.Quote(text)+`) ? "found" : questions`)
}

// checkLayouts checks the current view at phone and desktop width. With -screenshots, it also saves
// an image of each.
func (b *tab) checkLayouts(name string) {
	b.t.Helper()
	for _, width := range []int{390, 1280} {
		b.emulate(width, 900, map[int]string{390: "dark", 1280: "light"}[width])
		if width == 390 {
			b.awaitEval("", findPhoneErrors)
		}
		b.awaitEval("0", `document.querySelectorAll("main img[onerror]").length`)
		if *screenshotDir == "" {
			continue
		}
		if err := os.WriteFile(filepath.Join(*screenshotDir, name+"-"+strconv.Itoa(width)+".png"), b.screenshot(), 0o600); err != nil {
			b.t.Fatal(err)
		}
	}
}
