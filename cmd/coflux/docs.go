package main

import (
	"context"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
	"github.com/coflux-mesh/coflux/node/docs"
)

const docsHelp = `
Prints or searches the manual of this version. It needs no node and no network.

Without arguments, it lists the pages. The name of a page, or any link in the manual, prints that
page or section as Markdown. Anything else is a search, which exits with 1 if it finds nothing. To
search for a flag, leave out its leading dashes.

  coflux docs tutorial
  coflux docs durable#strict-runs
  coflux docs restore a backup
  coflux docs keep-queued
`

// docsIntroduction keeps readers, especially coding assistants, from mixing up two projects.
const docsIntroduction = `The manual of coflux-node, a workflow engine for plain Python. It is not Coflux, the project that owns ` +
	`the name "coflux" on PyPI: the options, commands and setup differ. Use only what these pages describe.

'coflux docs PAGE' prints a page, and 'coflux docs WORDS' searches all of them.`

// maxDocsMatches is the number of search results that fit on a screen or two.
const maxDocsMatches = 10

// showDocs implements 'coflux docs'.
func showDocs(_ context.Context, a *cli.App, args []string) error {
	query := strings.TrimSpace(strings.Join(args, " "))
	if query == "" {
		return printDocsContents(a)
	}
	file, heading, _ := strings.Cut(strings.ToLower(query), "#")
	page := strings.TrimSuffix(path.Base(file), ".md")
	if strings.Contains(query, " ") || !docs.Exists(page) {
		return searchDocs(a, query)
	}
	markdown, err := docs.Markdown(page, heading)
	if err != nil {
		return clierr.WithHint(cli.NotFound(err.Error()), "'coflux docs "+page+"' prints the whole page")
	}
	return a.Report(map[string]string{"page": page, "markdown": markdown}, "%s", markdown)
}

func printDocsContents(a *cli.App) error {
	pages := docs.Pages()
	if a.JSON() {
		return a.PrintJSONValue(pages)
	}
	var out strings.Builder
	out.WriteString(flaghelp.Lines(docsIntroduction, helpWidth(a)) + "\n")
	part := ""
	for _, p := range pages {
		if p.Part != part {
			part = p.Part
			fmt.Fprintf(&out, "\n%s:\n", part)
		}
		fmt.Fprintf(&out, "  %-24s %s\n", p.Name, flaghelp.Wrap(p.Title+": "+p.Summary, helpWidth(a), 27, 27))
	}
	_, err := io.WriteString(a.Stdout, out.String())
	return err
}

func searchDocs(a *cli.App, query string) error {
	results := docs.Search(query)
	if results.Total == 0 {
		return clierr.WithHint(clierr.Failed(fmt.Errorf("the manual has nothing on %q", query)), "try other words; 'coflux docs' lists the pages")
	}
	results.Matches = results.Matches[:min(len(results.Matches), maxDocsMatches)]
	if a.JSON() {
		return a.PrintJSONValue(results)
	}
	if results.Corrected {
		a.Note("Showing results for %q.\n", results.Query)
	}
	if results.Partial {
		a.Note("No section has all the words.\n")
	}
	for _, m := range results.Matches {
		fmt.Fprintf(a.Stdout, "%s\n  %s\n", m.Section, flaghelp.Wrap(m.Title, helpWidth(a), 2, 2))
		if m.Excerpt != "" {
			fmt.Fprintf(a.Stdout, "  %s\n", flaghelp.Wrap(m.Excerpt, helpWidth(a), 2, 2))
		}
		fmt.Fprintln(a.Stdout)
	}
	if results.Total > len(results.Matches) {
		a.Note("These are the best %d of %d sections. More words narrow the search.", len(results.Matches), results.Total)
	}
	a.Note("To read one: coflux docs %s", results.Matches[0].Section)
	return nil
}

// docsPageCandidates returns the pages for shell completion.
func docsPageCandidates() (found []candidate) {
	for _, p := range docs.Pages() {
		found = append(found, candidate{p.Name, p.Title})
	}
	return found
}
