package openid

import "testing"

// An email address counts only if neither the token nor the provider's additional claims mark it as
// unverified.
func TestUnverifiedEmail(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		token, extra Claims
		want         string
	}{
		"verified":                        {Claims{}, Claims{"email": "a@b.c", "email_verified": true}, "a@b.c"},
		"no verification claim":           {Claims{"email": "a@b.c"}, Claims{}, "a@b.c"},
		"unverified by Entra ID":          {Claims{"email": "a@b.c", "xms_edov": 0.0}, Claims{}, ""},
		"verified by Entra ID":            {Claims{"email": "a@b.c", "xms_edov": true}, Claims{}, "a@b.c"},
		"unverified, all in extra claims": {Claims{}, Claims{"email": "a@b.c", "email_verified": false}, ""},
		"unverified by the token":         {Claims{"email_verified": false}, Claims{"email": "a@b.c"}, ""},
		"unverified by extra claims only": {Claims{"email": "a@b.c"}, Claims{"email_verified": "false"}, ""},
	} {
		tt.token["sub"], tt.extra["sub"] = "u", "u"
		if tt.token.Add(tt.extra); tt.token.Value("email") != tt.want {
			t.Errorf("%s: %q, want %q", name, tt.token.Value("email"), tt.want)
		}
	}
}
