package main

import (
	_ "embed"
	"regexp"
	"strconv"
)

//go:embed assignments.py
var assignmentsScript string

// location matches a line of the script's output, or of ruff's for its rule on mixed operators.
var location = regexp.MustCompile(`(?m)^(.+\.py):(\d+)(?:$|:\d+: (?:RUF021|parenthesize-chained-operators))`)

// checkPython returns the findings in all lines of the files.
func checkPython(root string, files []string) ([]finding, error) {
	if len(files) == 0 {
		return nil, nil
	}
	ruff := []string{
		"ruff", "check", "--isolated", "--no-cache", "--exit-zero", "--select=RUF021", "--output-format=concise",
	}
	var findings []finding
	for message, command := range map[string][]string{
		mixedOperators: ruff,
		multipleAssign: {"python3", "-I", "-c", assignmentsScript},
	} {
		out, err := run(root, command[0], append(command[1:], files...)...)
		if err != nil {
			return nil, err
		}
		for _, match := range location.FindAllStringSubmatch(out, -1) {
			line, _ := strconv.Atoi(match[2])
			findings = append(findings, finding{match[1], line, message})
		}
	}
	return findings, nil
}
