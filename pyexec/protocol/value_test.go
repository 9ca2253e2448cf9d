package protocol

import (
	"encoding/json"
	"testing"
)

func TestFragments(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`["fragment","bytes","/f",3,{}]`:               `["fragment","bytes","/f",3,{}]`,
		`["fragment","json","/f",3,{"model":"m.M"}]`:   `["fragment","json","/f",3,{"model":"m.M"}]`,
		`["fragment","custom","/f",3,null]`:            `["fragment","custom","/f",3,{}]`,
		`["fragment","bytes","/f"]`:                    `["fragment","bytes","/f",0,{}]`,
		`["fragment","bytes","",3,{}]`:                 "",
		`["fragment","bytes",null,3,{}]`:               "",
		`["fragment","bytes"]`:                         "",
		`["fragment"]`:                                 "",
		`["execution","R:1:1","m","t"]`:                "",
		`["fragment",5,"/f",3,{}]`:                     "",
		`{"type":"fragment"}`:                          "",
		`[]`:                                           "",
		`5`:                                            "",
		`["fragment","bytes","/f",3,{},"and more",[]]`: `["fragment","bytes","/f",3,{}]`,
	} {
		f, ok := ParseFragment(json.RawMessage(text))
		if ok != (want != "") {
			t.Errorf("%s: %+v %t", text, f, ok)
			continue
		}
		if !ok {
			continue
		}
		if got, err := f.Reference(); err != nil || string(got) != want {
			t.Errorf("%s: %s %v", text, got, err)
		}
	}
}
