package daemon

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
	"github.com/coflux-mesh/coflux/node/docs/reference"
)

var update = flag.Bool("update", false, "regenerate the reference")

const referenceHeader = `# Configuration

This page lists the node settings. Each can be set as a ` + "`coflux-node`" + ` flag, an environment variable, or a key in a TOML file:

` + "```sh" + `
coflux-node --http-port 8000 --repo shop.flows --repo shop.reports
COFLUX_NODE_HTTP_PORT=8000 COFLUX_NODE_REPO=shop.flows,shop.reports coflux-node
coflux-node --config node.toml
` + "```" + `

` + "```toml" + `
# node.toml
http-port = 8000
repo = ["shop.flows", "shop.reports"]
reload = true
drain-timeout = "5m"
` + "```" + `

Flags take precedence over environment variables, which take precedence over the file. The Debian and Red Hat packages run the node as a service that reads
` + "`/etc/coflux/node.toml`" + `. If a key is unknown or a value is invalid, the node prints an error message and exits with status 64.

In every size, here and in commands, K, M, G and T are powers of 1024, with or without a trailing B or iB: 256M, 256MB and 256MiB are equal.

The mesh secret and join tokens are not settings: they are read from the environment variables ` + "`COFLUX_MESH_SECRET` and `COFLUX_JOIN_TOKEN`" + `, or from the files specified by
` + "`secret-file` and `join-token-file`" + `. [Security](security.md) explains both.
`

// TestReference compares node/docs/configuration.md with the flags of a node.
func TestReference(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	out.WriteString(referenceHeader)
	s := newSettings()
	for _, g := range s.groups {
		var commandLineOnly []*pflag.Flag // command-line-only flags
		for i, f := range flaghelp.Visible(g.flags) {
			if i == 0 {
				fmt.Fprintf(&out, "\n## %s\n", g.title)
			}
			if !configurable(f.Name) {
				commandLineOnly = append(commandLineOnly, f)
				continue
			}
			out.WriteString(formatSetting(f))
		}
		if len(commandLineOnly) > 0 {
			out.WriteString("\n## Only on the command line\n\n" + reference.Flags(commandLineOnly))
		}
	}
	noEnv := func(string) (string, bool) { return "", false }
	o := newRecoverOptions(noEnv)
	out.WriteString("\n## coflux-node recover\n\n" + reference.Prose(fmt.Sprintf(recoverHelp, "  coflux-node recover")) + "\n" + reference.Flags(flaghelp.Visible(o.flags)))
	out.WriteString("\n## coflux-node init\n\n" + reference.Prose(fmt.Sprintf(initHelp, "  coflux-node init")) + "\n" + reference.Flags(flaghelp.Visible(newInitOptions().flags)))
	out.WriteString("\n## coflux-node admin-token\n\n" + reference.Prose(fmt.Sprintf(adminTokenHelp, "  coflux-node admin-token")) + "\n" + reference.Flags(flaghelp.Visible(newAdminTokenOptions(noEnv).flags)))
	out.WriteString("\n## coflux-node probe\n\n" + reference.Prose(fmt.Sprintf(probeHelp, "  coflux-node probe")))
	out.WriteString("\n## coflux-node check-upgrade\n\n" + strings.TrimRight(reference.Prose(fmt.Sprintf(checkUpgradeHelp, "  coflux-node check-upgrade")), "\n") + "\n")
	text := strings.ReplaceAll(out.String(), "`"+s.cfg.Name+"`", "the hostname")
	reference.CheckUpToDate(t, "configuration.md", text, "./cmd/internal/daemon -run TestReference", *update)
}

// formatSetting formats a flag and the other ways to set it.
func formatSetting(f *pflag.Flag) string {
	name, usage := pflag.UnquoteUsage(f)
	_, isList := f.Value.(pflag.SliceValue)
	key, flagText, env := f.Name+" = \""+name+"\"", "--"+f.Name+" "+name, envName(f.Name)+"="+name
	switch kind := f.Value.Type(); {
	case kind == "bool":
		key, flagText, env = f.Name+" = true", "--"+f.Name, envName(f.Name)+"=true"
	case kind == "int":
		key = f.Name + " = " + name
	case isList:
		key = f.Name + " = [\"" + name + "\"]"
	}
	return fmt.Sprintf("\n### %s\n\n%s.%s\n\n`%s` · `%s` · `%s`\n", f.Name, formatUsage(usage), formatDefault(f), flagText, env, key)
}

func formatUsage(usage string) string {
	text := strings.TrimSuffix(reference.Sentence(usage), ".")
	return strings.ToUpper(text[:1]) + text[1:]
}

func formatDefault(f *pflag.Flag) string {
	if f.Name == "concurrency" { // the default depends on the machine
		return " Default: the number of CPUs + 4, at most 32."
	}
	return reference.Default(f)
}
