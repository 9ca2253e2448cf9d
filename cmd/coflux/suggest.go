package main

import (
	"regexp"
	"strings"

	"github.com/coflux-mesh/coflux/node/text/suggest"
)

// otherWords are those by which other programs call what a command does.
var otherWords = map[string]string{
	"run": "submit", "start": "submit", "status": "runs list", "ps": "queue", "stop": "cancel", "kill": "cancel",
	"show": "inspect", "get": "inspect", "describe": "inspect", "ls": "list", "add": "create", "new": "create", "remove": "delete", "rm": "delete",
	"create": "add", "delete": "remove",
}

// runID matches the id of a run.
var runID = regexp.MustCompile(`^R[0-9A-Za-z]{6}$`)

// similarCommand names the command, or the group of commands, that was probably meant by words which name none; "" if there is no such one.
func similarCommand(words []string) string {
	word, group := words[len(words)-1], ""
	if words[0] == "runs" && runID.MatchString(word) {
		return "runs inspect " + word
	}
	if len(words) > 1 {
		group = words[0] + " "
	}
	for _, name := range []string{group + otherWords[word], "runs " + word, "runs " + otherWords[word]} {
		if (group == "" || strings.HasPrefix(name, group)) && findCommand([]string{name}, nil) != nil {
			return name
		}
	}
	best, least := "", 3 // letters that differ
	for _, c := range commands() {
		rest, inside := strings.CutPrefix(c.name, group)
		known, _, _ := strings.Cut(rest, " ")
		if differs := suggest.Distance(word, known); inside && !c.hidden && differs < min(least, len(word)) {
			best, least = group+known, differs
		}
	}
	return best
}
