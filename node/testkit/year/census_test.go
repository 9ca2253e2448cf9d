package year

import (
	"fmt"
	"reflect"
	"runtime"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/blob"
)

// sample holds measurements by name. No table or index is listed here, so new ones are covered.
type sample map[string]float64

// takeSample measures the mesh after a working day. before is from the start of that day.
func (m *mesh) takeSample(before *runtime.MemStats) sample {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	s := sample{
		"heap bytes":              float64(stats.HeapAlloc),
		"allocations per request": float64(stats.Mallocs-before.Mallocs) / float64(m.requests),
		"largest entry bytes":     float64(m.largestEntry),
	}
	for row := range m.store.View().Rows() {
		e, err := state.EncodeRow(row)
		if err != nil {
			m.Fatal(err)
		}
		table := "table " + e.Table.String()
		s[table+": rows"]++
		s[table+": largest row bytes"] = max(s[table+": largest row bytes"], float64(len(e.Row)))
	}
	census{s, map[visit]bool{}}.add(reflect.ValueOf(m.retention), "") // which refers to all other parts
	return s
}

// census counts the elements of all reachable maps and slices, by the field of ours that holds them.
type census struct {
	sample
	seen map[visit]bool
}

type visit struct {
	address uintptr
	kind    reflect.Type
}

var rowType = reflect.TypeFor[state.Row]()

// notMeasured holds the simulation itself, and the blob store, whose leases do not follow log time.
var notMeasured = map[reflect.Type]bool{reflect.TypeFor[*mesh](): true, reflect.TypeFor[*blob.Local](): true}

func (c census) add(v reflect.Value, field string) {
	switch v.Kind() {
	case reflect.Interface:
		if v.Type() != rowType { // rows are measured by table
			c.add(v.Elem(), field)
		}
	case reflect.Pointer:
		if key := (visit{v.Pointer(), v.Type()}); !c.seen[key] && !notMeasured[v.Type()] {
			c.seen[key] = true
			c.add(v.Elem(), field)
		}
	case reflect.Struct:
		isOurs := strings.Contains(v.Type().PkgPath(), "coflux")
		for i := range v.NumField() {
			if kind := v.Field(i).Kind(); kind < reflect.Array || kind == reflect.String {
				continue
			}
			if isOurs {
				field = fmt.Sprint("field ", v.Type(), ".", v.Type().Field(i).Name)
			}
			c.add(v.Field(i), field)
		}
	case reflect.Map:
		c.sample[field] += float64(v.Len())
		for it := v.MapRange(); it.Next(); {
			c.add(it.Value(), field)
		}
	case reflect.Slice, reflect.Array:
		c.sample[field] += float64(v.Len())
		for i := 0; i < v.Len() && v.Type().Elem().Kind() >= reflect.Array; i++ {
			c.add(v.Index(i), field)
		}
	}
}
