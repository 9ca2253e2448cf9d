package state

import "reflect"

// eventTimeFields names the row fields that hold the log time of a past event.
var eventTimeFields = map[string]bool{
	"LastEventAt": true, "ExpectingSince": true,
	"AssignedAt": true, "UnreachableSince": true, "CompletedAt": true, "CreatedAt": true, "JoinedAt": true, "LeavingAt": true, "OpenedAt": true, "PausedAt": true, "RegisteredAt": true,
	"RefusedAt": true, "RevokedAt": true, "SchemaAt": true, "EvaluatedUntil": true, "SentAt": true, "SetAt": true, "UnresponsiveSince": true, "UsedAt": true,
	"LimitedAt": true, "RejectedAt": true, "RepeatedAt": true, "QueuedAt": true, "ValuesExpiredAt": true, "RemovedAt": true, "TimingChangedAt": true, "Schema4At": true,
	"ChangedAt": true, "RenewedAt": true, "ListedAt": true, "ListFailedAt": true, "FailedAt": true, "StartedAt": true, "ConnectedAt": true, "ClosedAt": true, "EndedAt": true, "UnneededSince": true,
	"UnusedSince": true, "ForgottenUntil": true, "FirstTryAt": true, "FailingSince": true,
	"FirstStartedAt": true, "RecoveredAt": true, "RefreshedAt": true,
	"RecordedSince": true, "SucceededFor": true, "DiscardUntil": true,
}

// eventTimeIndexes holds the indexes of the eventTimeFields, by row type.
var eventTimeIndexes = func() map[reflect.Type][]int {
	all := map[reflect.Type][]int{}
	for _, s := range specs {
		row := reflect.TypeOf(s.newRow()).Elem()
		for i := range row.NumField() {
			if f := row.Field(i); eventTimeFields[f.Name] && f.Type.Kind() == reflect.Int64 {
				all[row] = append(all[row], i)
			}
		}
	}
	return all
}()

// ClampTimes returns a copy of a row with its event times clamped to the given log time, and
// reports whether any changed.
func ClampTimes(row Row, limit int64) (Row, bool) {
	old := reflect.ValueOf(row).Elem()
	next := reflect.New(old.Type())
	next.Elem().Set(old)
	changed := false
	for _, i := range eventTimeIndexes[old.Type()] {
		if f := next.Elem().Field(i); f.Int() > limit {
			f.SetInt(limit)
			changed = true
		}
	}
	return next.Interface().(Row), changed
}
