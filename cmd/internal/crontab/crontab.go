// Package crontab parses crontabs as cron does, and imports their lines as schedules.
package crontab

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Job is a crontab line that runs a command.
type Job struct {
	Line    int
	When    string // the cron expression
	User    string // set only in system crontabs
	Command string
	Stdin   string
	Input   string            // Stdin, possibly with an extra newline; used to name schedules
	Env     map[string]string // variables set above this line
	Zone    string            // CRON_TZ
	Delay   time.Duration     // RANDOM_DELAY: the maximum start delay
}

// File is a parsed crontab.
type File struct {
	Jobs     []Job
	Problems map[int]error // by line number
}

// cronVariables lists the variables that configure cron itself. They are also passed to commands.
var cronVariables = []string{"CRON_TZ", "MAILTO", "MAILFROM", "CONTENT_TYPE", "CONTENT_TRANSFER_ENCODING"}

var (
	variable         = regexp.MustCompile(`^("[^"]+"|'[^']+'|[A-Za-z_][A-Za-z0-9_]*)\s*=\s*(.*)$`)
	shortcut         = regexp.MustCompile(`^@\S+\s+`)
	fiveFields       = regexp.MustCompile(`^(?:\S+\s+){5}`)
	stepWithoutRange = regexp.MustCompile(`(^|[ ,])\w+/`)
	firstWord        = regexp.MustCompile(`^\S+\s+`)
)

// Parse parses a crontab. If system is set, each job has a user field.
func Parse(text string, system bool) File {
	f := File{Problems: map[int]error{}}
	env := map[string]string{}
	if !strings.Contains(text, "\n") { // the line endings of the classic Mac OS
		text = strings.ReplaceAll(text, "\r", "\n")
	}
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		if assignment := variable.FindStringSubmatch(line); assignment != nil {
			env[unquote(assignment[1])] = unquote(assignment[2])
			continue
		}
		job, err := parseLine(line, system)
		if err != nil {
			f.Problems[i+1] = err
			continue
		}
		job.Line, job.Zone, job.Delay = i+1, env["CRON_TZ"], parseDelay(env["RANDOM_DELAY"])
		job.Env = maps.Clone(env)
		f.Jobs = append(f.Jobs, job)
	}
	return f
}

func parseLine(line string, system bool) (job Job, err error) {
	line = strings.TrimPrefix(line, "-") // cronie does not log the start of such a job
	expression := fiveFields.FindString(line)
	if strings.HasPrefix(line, "@") {
		expression = shortcut.FindString(line)
	}
	job.When, line = strings.Join(strings.Fields(expression), " "), line[len(expression):]
	if job.When == "@reboot" {
		return job, errors.New("a schedule cannot run a command when a machine boots")
	}
	if system {
		user := firstWord.FindString(line)
		job.User, line = strings.TrimSpace(user), line[len(user):]
	}
	if rest, found := strings.CutPrefix(line, "-n"); found && strings.TrimLeft(rest, " \t") != rest {
		line = strings.TrimLeft(rest, " \t") // with -n, cronie sends mail only if the job fails, like an alert
	}
	switch {
	case job.When == "" || line == "" || system && job.User == "":
		return job, errors.New("it is neither a variable assignment nor a schedule with a command")
	case line[0] == '*':
		return job, errors.New("it has more than five fields before the command: cron does not support seconds")
	case strings.Contains(job.When, "?"):
		return job, errors.New("cron does not support ?, so use * for every value, or a number")
	case stepWithoutRange.MatchString(job.When):
		return job, errors.New("cron supports steps only with a range: use */5 or 0-59/5")
	}
	job.Command, job.Stdin, job.Input = splitCommand(line)
	return job, nil
}

// Variables returns the job's variables, except for those that configure cron itself. Schedule
// names are derived from them.
func (j *Job) Variables() map[string]string {
	out := maps.Clone(j.Env)
	maps.DeleteFunc(out, func(name, _ string) bool { return slices.Contains(cronVariables, name) })
	return out
}

// splitCommand splits text into a command and its standard input. The first % starts the input,
// later ones are newlines, and \% is a literal %.
func splitCommand(text string) (command, stdin, input string) {
	var parts []string
	for _, part := range strings.Split(text, "%") {
		if n := len(parts); n > 0 && strings.HasSuffix(parts[n-1], `\`) {
			parts[n-1] = strings.TrimSuffix(parts[n-1], `\`) + "%" + part
			continue
		}
		parts = append(parts, part)
	}
	stdin = strings.Join(parts[1:], "\n")
	if len(parts) > 1 {
		input = stdin + "\n"
	}
	if stdin != "" && !strings.HasSuffix(stdin, "\n") {
		stdin = input
	}
	return parts[0], stdin, input
}

// parseDelay parses RANDOM_DELAY, in minutes. Like cronie, it ignores values that are negative or
// exceed one day.
func parseDelay(text string) time.Duration {
	minutes, err := strconv.Atoi(strings.TrimSpace(text))
	if err != nil || minutes < 0 || minutes > 24*60 {
		return 0
	}
	return time.Duration(minutes) * time.Minute
}

func unquote(text string) string {
	if n := len(text); n > 1 && (text[0] == '"' || text[0] == '\'') && text[0] == text[n-1] {
		return text[1 : n-1]
	}
	return text
}
