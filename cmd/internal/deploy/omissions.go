package deploy

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/dotenv"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/text/decode"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

// maxListedNames limits the names in one message.
const maxListedNames = 20

func listNames(names []string) string {
	if len(names) > maxListedNames {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListedNames], ", "), len(names)-maxListedNames)
	}
	return strings.Join(names, ", ")
}

// unservedWarnings names the files that define workflows, but are not among the served modules.
func (p *Project) unservedWarnings(served []string) (warnings []string) {
	var ignored, unserved, modules []string
	files := slices.Concat(p.Bundle.Files, p.Bundle.LeftOut())
	for _, file := range bundle.WorkflowFiles(p.Dir, files) {
		switch name := p.layout.ModuleName(p.Dir, file); {
		case !slices.Contains(p.Bundle.Files, file):
			ignored = append(ignored, file)
		case slices.ContainsFunc(served, func(module string) bool { return p.isInstalledFrom(module, file) }):
		case !slices.Contains(served, name) && !slices.ContainsFunc(p.Misnamed, func(m bundle.MisnamedFile) bool { return m.File == file }):
			unserved, modules = append(unserved, file), append(modules, name)
		}
	}
	if len(unserved) > 0 {
		reason := "Only modules that import coflux, and whose names are not those of tests or entry points, are served by default"
		if p.listsModules {
			reason = "The project lists its modules"
		}
		warnings = append(warnings, fmt.Sprintf("the workflows in %s are not served, and their schedules do not run. %s. To serve such a file, add its module, such as %q, to modules in [tool.coflux], along with the others",
			listNames(unserved), reason, modules[0]))
	}
	if len(ignored) > 0 {
		warnings = append(warnings, fmt.Sprintf("the workflows in %s are not deployed, because Git ignores their files. To deploy such a file, add it to include in [tool.coflux]", listNames(ignored)))
	}
	return warnings
}

// isInstalledFrom reports whether a module that is not on the project's search path, but in a wheel,
// appears to be built from a file.
func (p *Project) isInstalledFrom(module, file string) bool {
	return strings.HasSuffix(p.layout.ModuleName(p.Dir, file), "."+module) && p.layout.Locate(p.Dir, module) == ""
}

var (
	dotenvName   = regexp.MustCompile(`^\.env\b|\.env$`)
	templateName = regexp.MustCompile(`[._-](example|sample|template|dist|bak|swp)$`)
	settingsName = regexp.MustCompile(`(?i)(setting|config|secret|credential).*\.(py|toml|ya?ml|json|ini|cfg|conf)$`)
	databaseName = regexp.MustCompile(`\.(sqlite3?|duckdb)$`)
	configName   = regexp.MustCompile(`\.(toml|ya?ml|json|ini|cfg|conf)$`)
	filePath     = regexp.MustCompile(`[\w./-]+\.[A-Za-z]\w*`)
	toolDir      = regexp.MustCompile(`(^|/)(\.[^/]+|node_modules)/`) // those of editors, caches and the like
	fileName     = regexp.MustCompile(`[\w.-]+\.\w+["']|(?:from|import)\s+[\w.]+`)
	readsEnv     = regexp.MustCompile(`dotenv|env_file|environ|getenv|decouple`)
)

// Environment holds the names that a workspace provides to code.
type Environment struct{ Variables, Secrets []string }

// settingsMessages describes the files that are left out, although the code may read its settings
// from them. Notes are about files whose variables the workspace has.
func (p *Project) settingsMessages(readEnv func() Environment) (warnings, notes []string) {
	mentioned := map[string]bool{}
	leftOut := p.Bundle.LeftOut()
	for _, file := range p.Bundle.Files {
		if !strings.HasSuffix(file, ".py") {
			for _, name := range p.leftOutInConfiguration(file) {
				mentioned[path.Base(name)], leftOut = true, append(leftOut, name)
			}
		}
	}
	usesEnv := p.searchCode(slices.Concat(leftOut, p.credentialFiles), mentioned)
	var others []string
	if len(p.credentialFiles) > 0 {
		text := "files with private keys or passwords are not deployed: " + listNames(p.credentialFiles) +
			". If the code reads one, move its content to 'coflux secrets set', or add it to include in [tool.coflux]"
		if slices.ContainsFunc(p.credentialFiles, func(file string) bool { return mentioned[path.Base(file)] }) {
			warnings = append(warnings, text)
		} else {
			notes = append(notes, text)
		}
	}
	slices.Sort(leftOut)
	for _, file := range slices.Compact(leftOut) {
		switch base := path.Base(file); {
		case templateName.MatchString(base), base == "coflux.toml", path.Ext(base) == ".log", p.singleFile && base != file:
		case dotenvName.MatchString(base):
			if !usesEnv {
				continue
			}
			if text, isProblem := p.describeDotenv(file, readEnv()); isProblem {
				warnings = append(warnings, text)
			} else if text != "" {
				notes = append(notes, text)
			}
		case slices.Contains(p.credentialFiles, file):
		case p.layout.Built != nil && slices.Contains(p.layout.Built.Files, file):
		case toolDir.MatchString(file) && !strings.Contains(base, "secret"):
		case mentioned[base] && databaseName.MatchString(base):
			warnings = append(warnings, "the nodes do not get "+file+". A database that tasks change needs an absolute path that every node has, or a database server")
		case mentioned[base] || settingsName.MatchString(base) && !p.singleFile:
			others = append(others, file)
		}
	}
	if len(others) > 0 {
		remedy := "If the code reads such a file, move its values to 'coflux env set' and 'coflux secrets set', or add it to include in [tool.coflux]"
		if p.singleFile {
			remedy = "'coflux run' sends only one file. If the code reads another one, use 'coflux deploy'"
		}
		warnings = append(warnings, "the nodes do not get "+listNames(others)+". "+remedy)
	}
	return warnings, notes
}

// searchCode sets mentioned for the base names of those files that the code names or imports, and
// reports whether the code may read environment variables.
func (p *Project) searchCode(files []string, mentioned map[string]bool) (usesEnv bool) {
	if len(files) == 0 {
		return false // so there is no .env file either
	}
	firstWords := map[string]bool{}
	for _, file := range files {
		for word := range bundle.Words(path.Base(file)) {
			firstWords[word] = true
			break
		}
	}
	usesEnv = !p.singleFile
	for _, file := range p.Bundle.Files {
		if !strings.HasSuffix(file, ".py") {
			continue
		}
		content, _ := os.ReadFile(filepath.Join(p.Dir, file)) // it has just been packed
		source := string(content)
		usesEnv = usesEnv || readsEnv.MatchString(source)
		if !bundle.HasWord(source, firstWords) {
			continue
		}
		for _, match := range fileName.FindAllString(source, -1) {
			if name, isString := strings.CutSuffix(strings.ReplaceAll(match, "'", `"`), `"`); isString {
				mentioned[name] = true
			} else if !p.singleFile { // ExplainMissingModule covers the imports of a single file
				mentioned[match[strings.LastIndexAny(match, ". \t\n")+1:]+".py"] = true
			}
		}
	}
	return usesEnv
}

// leftOutInConfiguration returns the files that a configuration file names, but the bundle lacks. It
// takes a large file for data.
func (p *Project) leftOutInConfiguration(file string) (names []string) {
	if !configName.MatchString(file) || developmentFile.MatchString(file) {
		return nil
	}
	file = filepath.Join(p.Dir, file)
	if info, err := os.Stat(file); err != nil || info.Size() > 64<<10 {
		return nil
	}
	text, _ := os.ReadFile(file) // it has just been packed
	for _, name := range filePath.FindAllString(string(text), -1) {
		name = path.Clean(name)
		if info, err := fs.Stat(os.DirFS(p.Dir), name); err == nil && !info.IsDir() && !slices.Contains(p.Bundle.Files, name) {
			names = append(names, name)
		}
	}
	return names
}

// describeDotenv describes a .env file that is left out, and reports whether the workspace lacks any
// of its variables. It never shows a value.
func (p *Project) describeDotenv(file string, env Environment) (text string, isProblem bool) {
	content, err := decode.File(filepath.Join(p.Dir, file))
	if err != nil {
		return file + " is not deployed, and its variables cannot be read: " + err.Error(), true
	}
	var missing, undeclared []string
	values := dotenv.Parse(content, os.LookupEnv).Values
	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch {
		case dotenv.IsReserved(name), slices.Contains(env.Variables, name):
		case !slices.Contains(env.Secrets, name):
			missing = append(missing, name)
		case !slices.Contains(p.secrets, name):
			undeclared = append(undeclared, name)
		}
	}
	if len(values) == 0 {
		return "", false
	}
	text = file + " is not deployed. The workspace has its variables"
	if len(missing) > 0 {
		text = fmt.Sprintf("%s is not deployed, and the workspace lacks its variables %s, so the code uses its defaults. Import them with 'coflux env import %s'",
			file, listNames(missing), escape.QuotePath(human.ShortPath(filepath.Join(p.Dir, file))))
	}
	if len(undeclared) > 0 {
		text += fmt.Sprintf(". The secrets %s reach only the tasks that declare them, unless you list them in [tool.coflux] secrets", listNames(undeclared))
	}
	return text, len(missing) > 0
}
