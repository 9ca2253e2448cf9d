package state

import (
	"reflect"
	"strings"
	"sync"
)

// Supported has the formats of this program. A field of a row or request, at any depth, says since
// which release it exists, and names its purpose for the error that refuses it:
//
//	Priority int `codec:"p,omitempty" since:"0.8.0" feature:"the priority of a run"`
//
// A blank field says the same of its whole type, such as a new table or request:
//
//	_ struct{} `since:"0.8.0" feature:"muting an alert"`
//
// The leader writes such a format only if the committed schema number allows it, and raises that number
// once every node supports it. A field that older nodes may ignore has since:"0.8.0,ignorable" instead.
var Supported = &Formats{Schemas: map[string]int{}}

// Format is something that nodes write to the log or send to each other, and that the previous
// release may not support.
type Format struct {
	// Schema is the number that allows the format, and Release the first released version that
	// supports it.
	Schema  int
	Release string
	// Feature describes the format's purpose, as the subject of a user-facing sentence.
	Feature string
}

// Formats finds the formats that rows and requests use.
type Formats struct {
	// Schemas has the schema number of each release after BaselineRelease that has a new format.
	Schemas map[string]int
	// Tags replaces the tags of the fields "Type.Field", and of the types "Type". Tests use it to
	// simulate later releases.
	Tags map[string]reflect.StructTag

	plans sync.Map // the reflect.Type of a struct, to its *structPlan
}

// structPlan lists what in a struct type may be a new format, so that every decision need not read tags.
type structPlan struct {
	format Format // of the type itself
	fields []plannedField
}

// plannedField is a field that is new, or whose type contains one.
type plannedField struct {
	index  int
	format Format
}

// MaxSchema returns the highest schema number that a program with these formats supports.
func (f *Formats) MaxSchema() int { return f.Latest().Schema }

// Latest returns a format with the highest schema number.
func (f *Formats) Latest() Format {
	latest := Format{Schema: Baseline}
	for release, schema := range f.Schemas {
		latest = newer(latest, Format{Schema: schema, Release: release, Feature: "version " + release})
	}
	return latest
}

// Release returns the first released version that supports a schema number, or "" if that number is
// neither the baseline nor in Schemas.
func (f *Formats) Release(schema int) string {
	if schema == Baseline {
		return BaselineRelease
	}
	for release, number := range f.Schemas {
		if number == schema {
			return release
		}
	}
	return ""
}

// UsedBy returns the format with the highest schema number that a row or request uses. A field counts
// unless it has its zero value.
func (f *Formats) UsedBy(value any) Format {
	baseline := Format{Schema: Baseline}
	if len(f.Schemas) == 0 {
		return baseline
	}
	return newer(baseline, f.usedBy(reflect.ValueOf(value)))
}

func (f *Formats) usedBy(v reflect.Value) (newest Format) {
	switch v.Kind() {
	case reflect.Pointer:
		return f.usedBy(v.Elem())
	case reflect.Slice, reflect.Array, reflect.Map:
		// The elements of any other type have no fields, and a value may have millions of bytes.
		if structIn(v.Type()) == nil {
			return newest
		}
		for _, element := range v.Seq2() {
			newest = newer(newest, f.usedBy(element))
		}
	case reflect.Struct:
		plan := f.planFor(v.Type())
		newest = plan.format
		for _, planned := range plan.fields {
			if field := v.Field(planned.index); !field.IsZero() {
				newest = newer(newest, planned.format)
				newest = newer(newest, f.usedBy(field))
			}
		}
	}
	return newest
}

func (f *Formats) planFor(t reflect.Type) *structPlan {
	if plan, ok := f.plans.Load(t); ok {
		return plan.(*structPlan)
	}
	plan := &structPlan{format: f.ofType(t)}
	for field := range t.Fields() {
		format := f.ofField(t, field)
		if format.Schema > 0 || f.containsFormat(field.Type, map[reflect.Type]bool{}) {
			plan.fields = append(plan.fields, plannedField{index: field.Index[0], format: format})
		}
	}
	f.plans.Store(t, plan)
	return plan
}

// containsFormat reports whether a value of type t may use a new format. It skips the types in seen.
func (f *Formats) containsFormat(t reflect.Type, seen map[reflect.Type]bool) bool {
	t = structIn(t)
	if t == nil || seen[t] {
		return false
	}
	seen[t] = true
	if f.ofType(t).Schema > 0 {
		return true
	}
	for field := range t.Fields() {
		if f.ofField(t, field).Schema > 0 || f.containsFormat(field.Type, seen) {
			return true
		}
	}
	return false
}

// ofType returns the format of a whole struct type, which is zero unless the type is new.
func (f *Formats) ofType(t reflect.Type) Format {
	blank, _ := t.FieldByName("_")
	return f.parse(t.Name(), blank.Tag)
}

// ofField returns the format of a field, which is zero unless the field is new.
func (f *Formats) ofField(owner reflect.Type, field reflect.StructField) Format {
	return f.parse(owner.Name()+"."+field.Name, field.Tag)
}

func (f *Formats) parse(name string, tag reflect.StructTag) Format {
	if replacement, ok := f.Tags[name]; ok {
		tag = replacement
	}
	release, isIgnorable := strings.CutSuffix(tag.Get("since"), ",ignorable")
	if isIgnorable {
		return Format{}
	}
	return f.Gate(release, tag.Get("feature"))
}

// structIn returns the struct type that t is or holds, or nil.
func structIn(t reflect.Type) reflect.Type {
	switch t.Kind() {
	case reflect.Struct:
		return t
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return structIn(t.Elem())
	}
	return nil
}

// newer returns the format with the higher schema number, or else a.
func newer(a, b Format) Format {
	if b.Schema > a.Schema {
		return b
	}
	return a
}
