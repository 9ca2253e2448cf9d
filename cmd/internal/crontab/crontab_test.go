package crontab

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
)

func TestParse(t *testing.T) {
	t.Parallel()
	const text = `# nightly
MAILTO="ops@example.com"
PATH = /usr/local/bin:/usr/bin
15 2 * * mon-fri   /opt/backup.sh --all 2>&1
CRON_TZ=Europe/Berlin
NAME='two words'
	@daily mail -s "$(date +\%F)" joe%Dear Joe,%it is 100\% done
@reboot /opt/start
* * * *
RANDOM_DELAY=30
-5 4 * * * -n /opt/quiet -n%a%
*/6 * * * * * /opt/seconds
? 6 * * * /opt/random
0/5 * * * * /opt/some
`
	env := func(pairs ...string) map[string]string {
		out := map[string]string{"MAILTO": "ops@example.com", "PATH": "/usr/local/bin:/usr/bin"}
		for i := 0; i < len(pairs); i += 2 {
			out[pairs[i]] = pairs[i+1]
		}
		return out
	}
	want := File{Jobs: []Job{
		{Line: 4, When: "15 2 * * mon-fri", Command: "/opt/backup.sh --all 2>&1", Env: env()},
		{Line: 7, When: "@daily", Command: `mail -s "$(date +%F)" joe`, Stdin: "Dear Joe,\nit is 100% done\n", Input: "Dear Joe,\nit is 100% done\n", Zone: "Europe/Berlin",
			Env: env("CRON_TZ", "Europe/Berlin", "NAME", "two words")},
		{Line: 11, When: "5 4 * * *", Command: "/opt/quiet -n", Stdin: "a\n", Input: "a\n\n", Zone: "Europe/Berlin", Delay: 30 * time.Minute,
			Env: env("CRON_TZ", "Europe/Berlin", "NAME", "two words", "RANDOM_DELAY", "30")},
	}}
	got := Parse(text, false)
	for line, part := range map[int]string{8: "boots", 9: "neither", 12: "seconds", 13: "?", 14: "0-59/5"} {
		if err := got.Problems[line]; err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("line %d: got %v, want an error containing %s", line, err, part)
		}
		delete(got.Problems, line)
	}
	want.Problems = map[int]error{}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(map[string]string{"PATH": "/usr/local/bin:/usr/bin", "NAME": "two words"}, got.Jobs[1].Variables()); diff != "" {
		t.Error(diff)
	}

	got = Parse("17 * * * * root cd / && run-parts --report /nonexistent/cron.hourly\n@daily joe\n", true)
	jobs := []Job{{Line: 1, When: "17 * * * *", User: "root", Command: "cd / && run-parts --report /nonexistent/cron.hourly", Env: map[string]string{}}}
	if diff := cmp.Diff(jobs, got.Jobs); diff != "" || len(got.Problems) != 1 {
		t.Errorf("%s\nproblems: %v", diff, got.Problems)
	}
}

// Each line is a comment, a variable, a job or a problem, and parsing loses no text.
func FuzzParse(f *testing.F) {
	f.Add("MAILTO=ops\n15 2 * * mon-fri /opt/backup.sh%a\\%%b\n@daily root x\n", false)
	f.Add("\"A B\" = 'c'\nRANDOM_DELAY=-5\n-* * * * * joe -n \\%%\n\x00 \xff\n@reboot\n", true)
	f.Add(`* * * * * e\\%`, false) // must be unescaped only once
	f.Add("\r0\r@daily x", false)
	f.Fuzz(func(t *testing.T, text string, system bool) {
		text = strings.ToValidUTF8(text, "?") // callers have decoded it
		file := Parse(text, system)
		lines := strings.Split(text, "\n")
		if len(lines) == 1 {
			lines = strings.Split(text, "\r")
		}
		for line := range file.Problems {
			if line < 1 || line > len(lines) {
				t.Errorf("line %d is out of range", line)
			}
		}
		for _, job := range file.Jobs {
			if file.Problems[job.Line] != nil || job.When == "" || job.Delay < 0 || !utf8.ValidString(job.Command+job.Stdin) {
				t.Errorf("%+v, %v", job, file.Problems[job.Line])
			}
			normalize := func(text string) string { return strings.ReplaceAll(text, "%", "\n") }
			line := normalize(strings.ReplaceAll(lines[job.Line-1], `\%`, "%"))
			if !strings.Contains(line+"\n", normalize(strings.TrimSpace(job.Command+"\n"+job.Stdin))) {
				t.Errorf("%q became %q and %q", lines[job.Line-1], job.Command, job.Stdin)
			}
			if name := ShortName(job.Command); name == "" || len(name) > 40 || invalidNameChars.MatchString(name) {
				t.Errorf("ShortName(%q) = %q", job.Command, name)
			}
		}
	})
}

func TestShortName(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{
		"/opt/backup.sh --all 2>&1":                            "backup",
		"cd / && run-parts --report /nonexistent/cron.hourly":  "run-parts",
		"cd /srv/app && ./manage.py clearsessions":             "manage",
		"/usr/bin/flock -n /tmp/x.lock nice -n 10 /opt/report": "report",
		"A=1 python3.11 -u /srv/etl/load_all.py eu":            "load_all",
		"test -x /usr/sbin/anacron || ( cd / )":                "anacron",
		"[ -f /x/y ] && true":                                  "y",
		"/opt/größe.sh":                                        "grosse",
		"/opt/Résumé.py":                                       "Resume",
		"/opt/отчёт.sh":                                        "job",
		": > /dev/null":                                        "null",
		strings.Repeat("a", 99):                                strings.Repeat("a", 40),
	} {
		if got := ShortName(command); got != want {
			t.Errorf("ShortName(%s) = %s, want %s", command, got, want)
		}
	}
}

func TestCarriageReturnsEndLines(t *testing.T) {
	t.Parallel()
	if f := Parse("0 1 * * * a\r0 2 * * * b", false); len(f.Jobs) != 2 || f.Jobs[0].Command != "a" {
		t.Errorf("%+v", f)
	}
}
