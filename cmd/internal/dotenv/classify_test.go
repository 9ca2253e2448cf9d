package dotenv

import (
	"strings"
	"testing"
)

func TestImportedValuesThatMayBeSecret(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]bool{
		"DB_PASS=letmein": true, "PGPASSWORD=x1": true, "MYSQL_PWD=a1": true, "SMTP_PW=correct-horse": true, "STRIPE_KEY_LIVE=sk_12345678": true,
		"ODBC=Server=a;Uid=u;Pwd=hunter2": true, "STORAGE=AccountName=a;AccountKey=b": true, "DATABASE_URL=postgres://a:b@db/shop": true,
		"ORA=app/hunter22@db:1521/shop": true,
		"DB_PASS=":                      false, "DB_HOST=db.example.com": false, "CACHE_KEY=v2": false, "KEYBOARD=english-us": false,
	} {
		if name, value, _ := strings.Cut(line, "="); MayBeSecret(name, value) != want {
			t.Errorf("%s: want %t", line, want)
		}
	}
}
