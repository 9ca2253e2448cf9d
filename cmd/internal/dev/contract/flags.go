package contract

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
)

var (
	// flagHelp matches the help of one flag: shorthand, name, value placeholder and description.
	flagHelp = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w-]+)( \S+)?(.*(?:\n {7,}\S.*)*)`)
	// flagDefault matches the default at the end of a description.
	flagDefault = regexp.MustCompile(`\(default "?(.*?)"?\)$`)
	// machineDefaults lists the flags whose defaults depend on the host name or the CPU count.
	machineDefaults = []string{"--name", "--concurrency"}
)

// FlagsInHelp returns, for each flag and shorthand in a help text, whether it takes a value and
// what its default is.
func FlagsInHelp(help string) Properties {
	properties := Properties{}
	help = strings.ReplaceAll(help, "\\\n", "") // the second line of an example may look like a flag
	for _, m := range flagHelp.FindAllStringSubmatch(help, -1) {
		shorthand, name, placeholder, description := m[1], m[2], m[3], strings.Join(strings.Fields(m[4]), " ")
		property := "switch"
		if placeholder != "" {
			property = "value"
		}
		if d := flagDefault.FindStringSubmatch(description); d != nil && !slices.Contains(machineDefaults, name) {
			if duration, err := time.ParseDuration(d[1]); err == nil {
				d[1] = duration.String() // 24h and 24h0m0s are the same default
			}
			property += ", default " + d[1]
		}
		properties[name] = property
		if shorthand != "" {
			properties[shorthand] = property
		}
	}
	return properties
}

// Flags returns the same properties as FlagsInHelp for the flags of this build. It includes hidden
// flags, so a renamed flag passes as long as its former name is an alias.
func Flags(sets ...*pflag.FlagSet) Properties {
	var flags []*pflag.Flag
	for _, set := range sets {
		set.VisitAll(func(f *pflag.Flag) { flags = append(flags, f) })
	}
	return FlagsInHelp(flaghelp.Text(flaghelp.DefaultWidth, flags...))
}
