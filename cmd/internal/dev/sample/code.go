package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// writeCode writes the Python modules that nodes serve, so that a node can run their workflows.
// Their tasks sleep only briefly.
func writeCode(dir string) error {
	modules := map[string]*strings.Builder{}
	for _, f := range flows {
		if f.module == bank {
			continue
		}
		out := modules[f.module]
		if out == nil {
			out = &strings.Builder{}
			modules[f.module] = out
			out.WriteString("import time\n\nfrom coflux import Prompt, task, workflow\n")
		}
		for _, c := range f.calls {
			if strings.Contains(out.String(), "\ndef "+c.task+"(") {
				continue
			}
			options := ""
			if c.gpu {
				options = `needs={"gpu": 1}`
			}
			fmt.Fprintf(out, "\n\n@task(%s)\ndef %s(item: int) -> str:\n    print(%q)\n    time.sleep(%g)\n    return \"ok\"\n", options, c.task, c.task+": started", min(c.duration.Seconds()/10, 2))
		}
		writeFlow(out, f)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, text := range modules {
		if err := os.WriteFile(filepath.Join(dir, name+".py"), []byte(text.String()), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func writeFlow(out *strings.Builder, f flow) {
	options, parameters, names := "", []string{}, []string{}
	if f.cron != "" {
		options = fmt.Sprintf("schedule=%q", f.cron)
	}
	if f.durable {
		options = "durable=True"
	}
	if f.zone != "" {
		options += fmt.Sprintf(", timezone=%q", f.zone)
	}
	for _, p := range f.parameters {
		text := p.name + ": " + p.kind
		if f.cron != "" {
			text += " = " + p.defaultValue()
		}
		parameters, names = append(parameters, text), append(names, p.name+"="+p.name)
	}
	fmt.Fprintf(out, "\n\n@workflow(%s)\ndef %s(%s) -> str:\n    \"\"\"%s\"\"\"\n", options, f.name, strings.Join(parameters, ", "), f.doc)
	if f.question != "" {
		fmt.Fprintf(out, "    if not Prompt(%q, bool, title=%q)(%s):\n        return \"not done\"\n", f.question, f.name, strings.Join(names, ", "))
	}
	if f.lines > 0 {
		fmt.Fprintf(out, "    for row in range(%d):\n        print(\"row\", row + 1)\n", f.lines)
	}
	for _, c := range f.calls {
		fmt.Fprintf(out, "    list(%s.map(range(%d)))\n", c.task, c.items)
	}
	out.WriteString("    return \"done\"\n")
}
