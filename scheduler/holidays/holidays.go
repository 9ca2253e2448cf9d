// Package holidays provides the public holidays of countries, their regions and some markets.
//
// generate.py generates the data from the Python package holidays, whose license (MIT) is in
// LICENSE.holidays, and describes the format.
package holidays

import (
	"bytes"
	"compress/gzip"
	_ "embed"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

//go:embed holidays.tsv.gz
var compressedData []byte

// FirstYear is the first year that the data covers.
const FirstYear = 2025

// Place is a country (DE), a region (DE-BY) or a market (XNYS).
type Place struct {
	Code, Name string
	Weekend    []time.Weekday
	// Until is the last date for which holidays are known, in the form 2035-12-31.
	Until string

	lines   string
	country *Place
}

// Day is a holiday, or a working day on a weekend.
type Day struct {
	Name    string
	Working bool
}

// All returns all places, each region after its country. Callers must not modify them.
var All = sync.OnceValue(func() (places []*Place) {
	var text []byte
	r, err := gzip.NewReader(bytes.NewReader(compressedData))
	if err == nil {
		text, err = io.ReadAll(r)
	}
	if err != nil {
		panic(err) // the file is part of the program, and every test reads it
	}
	var country *Place
	for _, section := range strings.Split(string(text), "\n=")[1:] {
		head, lines, _ := strings.Cut(section, "\n")
		fields := strings.Split(head, "\t")
		p := &Place{Code: fields[0], Name: fields[1], Until: fields[3] + "-12-31", lines: lines}
		for _, digit := range fields[2] {
			p.Weekend = append(p.Weekend, time.Weekday(digit-'0'))
		}
		if strings.Contains(p.Code, "-") {
			p.country = country
		} else {
			country = p
		}
		places = append(places, p)
	}
	return places
})

// Find returns the place with the given code or name, ignoring case. The error message is suitable
// for users.
func Find(text string) (*Place, error) {
	code := strings.NewReplacer("/", "-", "_", "-").Replace(strings.ToUpper(strings.TrimSpace(text)))
	if rest, ok := strings.CutPrefix(code+"-", "UK-"); ok {
		code = strings.TrimSuffix("GB-"+rest, "-")
	}
	country, _, _ := strings.Cut(code, "-")
	list := "coflux calendars countries"
	for _, p := range All() {
		if p.Code == code || strings.EqualFold(p.Name, text) {
			return p, nil
		}
		if p.Code == country {
			list += " " + country
		}
	}
	return nil, fmt.Errorf("no public holidays are available for %q: '%s' lists the codes", text, list)
}

// Country returns the country of a region, or nil for other places.
func (p *Place) Country() *Place { return p.country }

// Days returns the holidays and the working days on weekends, by date.
func (p *Place) Days() map[string]Day {
	days := map[string]Day{}
	if p.country != nil {
		days = p.country.Days()
	}
	for line := range strings.Lines(p.lines) {
		if fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t"); fields[1] == "-" {
			delete(days, fields[0])
		} else {
			days[fields[0]] = Day{Name: fields[2], Working: fields[1] == "w"}
		}
	}
	return days
}
