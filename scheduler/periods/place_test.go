package periods

import (
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestPlaceOf(t *testing.T) {
	utc := func(text string) int64 {
		parsed, err := time.Parse(time.DateTime, text)
		if err != nil {
			t.Fatal(err)
		}
		return parsed.UnixMilli()
	}
	monday := utc("2026-01-05 00:00:00")
	for _, test := range []struct {
		key                 state.PeriodKey
		day, lastDay, label string
	}{
		{state.PeriodKey{}, "", "", ""},
		{state.PeriodKey{Time: monday}, "2026-01-04", "2026-01-04", "2026-01-04 19:00"},
		{state.PeriodKey{Time: monday + 5000}, "2026-01-04", "2026-01-04", "2026-01-04 19:00:05"},
		{state.PeriodKey{Time: utc("2026-11-01 05:00:00")}, "2026-11-01", "2026-11-01", "2026-11-01 01:00"},
		{state.PeriodKey{Time: utc("2026-11-01 06:00:00")}, "2026-11-01", "2026-11-01", "2026-11-01 01:00 EST"},
		{state.PeriodKey{Time: monday, Unit: state.UnitDay}, "2026-01-05", "2026-01-05", "2026-01-05"},
		{state.PeriodKey{Time: monday, Unit: state.UnitWeek}, "2026-01-05", "2026-01-11", "week of 2026-01-05"},
		{state.PeriodKey{Arguments: `{"month":"2028-02"}`}, "2028-02-01", "2028-02-29", "2028-02"},
		{state.PeriodKey{Arguments: `{"region":"eu","size":3}`}, "", "", "region=eu size=3"},
		{state.PeriodKey{Arguments: `{"area":"eu","day":"2026-01-05"}`}, "2026-01-05", "2026-01-05", "2026-01-05 area=eu"},
		{state.PeriodKey{Arguments: `{"at":"2026-01-05T02:00:00+09:00"}`}, "2026-01-05", "2026-01-05", "2026-01-05 02:00"},
		{state.PeriodKey{Arguments: `{"day":"2026-13-01","text":"a\nb"}`}, "", "", `day=2026-13-01 text="a\nb"`},
	} {
		place := PlaceOf(&state.Period{PeriodKey: test.key, Zone: "America/New_York"})
		if place.Day != test.day || place.LastDay() != test.lastDay || place.Label != test.label {
			t.Errorf("%+v has the place %+v, until %q", test.key, place, place.LastDay())
		}
	}
}
