package state

import "reflect"

// happened are the fields of rows that say at which log time something has happened.
var happened = map[string]bool{
	"ArrivedAt": true, "ExpectingSince": true,
	"AssignedAt": true, "AwaySince": true, "CompletedAt": true, "CreatedAt": true, "JoinedAt": true, "LeavingAt": true, "OpenedAt": true, "PausedAt": true, "RegisteredAt": true,
	"RefusedAt": true, "RevokedAt": true, "SchemaAt": true, "Seen": true, "SentAt": true, "SetAt": true, "SilentSince": true, "UsedAt": true,
	"LimitedAt": true, "RejectedAt": true, "RepeatedAt": true,
}

// timesOf has the places of these fields, by the type of the row.
var timesOf = func() map[reflect.Type][]int {
	all := map[reflect.Type][]int{}
	for _, s := range specs {
		row := reflect.TypeOf(s.empty()).Elem()
		for i := range row.NumField() {
			if happened[row.Field(i).Name] {
				all[row] = append(all[row], i)
			}
		}
	}
	return all
}()

// NotAfter gives a copy of a row in which nothing has happened after a log time, and whether that changes it.
func NotAfter(row Row, time int64) (Row, bool) {
	old := reflect.ValueOf(row).Elem()
	next := reflect.New(old.Type())
	next.Elem().Set(old)
	changed := false
	for _, i := range timesOf[old.Type()] {
		if f := next.Elem().Field(i); f.Int() > time {
			f.SetInt(time)
			changed = true
		}
	}
	return next.Interface().(Row), changed
}
