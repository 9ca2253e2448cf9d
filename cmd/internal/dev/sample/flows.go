package main

import (
	"math/rand/v2"
	"time"
)

// flow describes a workflow and its behavior in the sample's runs.
type flow struct {
	module, name, doc string
	parameters        []parameter
	calls             []call
	// selfTime is how long the workflow runs, excluding its calls.
	selfTime time.Duration
	// weight is the relative frequency with which users start the workflow.
	weight  int
	durable bool
	// cron and zone declare a schedule in the code.
	cron, zone string
	// question is the question that the workflow asks first, or "".
	question string
	// lines is the number of lines that the root step prints.
	lines int
	// file is the name of a file that the workflow creates, or "".
	file string
}

// parameter has a name, a Python type and a function that generates an argument as JSON, which here
// is also valid Python.
type parameter struct {
	name, kind string
	sample     func(*mesh) string
}

// defaultValue returns the default of p in a scheduled workflow.
func (p parameter) defaultValue() string {
	if p.name == "day" {
		return `"today"`
	}
	return p.sample(&mesh{random: rand.New(rand.NewPCG(1, 1))})
}

// call is a task that a flow calls once per item, in parallel.
type call struct {
	task        string
	items       int
	duration    time.Duration
	failureRate float64 // the probability of an error
	error       string  // "Type: message"
	retry       int
	gpu         bool
	metric      string // the metric that it records, or ""
}

var (
	day              = parameter{"day", "str", func(m *mesh) string { return quote(time.UnixMilli(m.now).UTC().Format(time.DateOnly)) }}
	customer         = parameter{"customer", "int", intBetween(4700, 4760)}
	order            = parameter{"order", "int", intBetween(90_000, 99_999)}
	region           = parameter{"region", "str", oneOf("north", "south", "east", "west")}
	shop             = parameter{"shop", "str", oneOf("Ulm", "Graz", "Bern", "Lyon", "Turin")}
	week             = parameter{"week", "int", intBetween(1, 52)}
	site             = parameter{"site", "str", oneOf("shop.example", "docs.example", "blog.example")}
	timeoutError     = "TimeoutError: the warehouse database did not respond within 30 s"
	currencyMismatch = "ValueError: the payment currency does not match the invoice"
)

// flows are the workflows of the sample, grouped by module.
var flows = []flow{
	{module: "sales", name: "daily_report", doc: "Totals a day's sales across all shops.", parameters: []parameter{day, region}, weight: 6, cron: "30 6 * * *", zone: "Europe/Berlin",
		calls: []call{{task: "fetch_sales", items: 5, duration: 9 * time.Second, failureRate: .02, error: timeoutError, retry: 2}, {task: "draw_charts", items: 1, duration: 4 * time.Second}}},
	{module: "sales", name: "import_orders", doc: "Imports new orders from the shops.", parameters: []parameter{shop}, weight: 4, cron: "*/30 * * * *",
		calls: []call{{task: "read_orders", items: 1, duration: 3 * time.Second, failureRate: .03, error: "ConnectionError: the shop closed the connection"}}},
	{module: "sales", name: "forecast", doc: "Forecasts sales for the coming weeks.", parameters: []parameter{{"weeks", "int", intBetween(2, 12)}}, weight: 3, cron: "0 4 * * mon",
		calls: []call{{task: "fit", items: 8, duration: 3 * time.Minute}, {task: "combine", items: 1, duration: 20 * time.Second}}},
	{module: "sales", name: "compare_prices", doc: "Compares our prices with competitors' prices.", parameters: []parameter{shop}, weight: 2,
		calls: []call{{task: "fetch_price", items: 12, duration: 6 * time.Second, failureRate: .01, error: "KeyError: 'price'"}}},

	{module: "billing", name: "dunning", doc: "Reminds a customer of unpaid invoices.", parameters: []parameter{customer, {"level", "int", intBetween(1, 3)}}, weight: 24, cron: "30 8 * * mon-fri", zone: "Europe/Berlin",
		calls: []call{{task: "find_invoices", items: 1, duration: 2 * time.Second, failureRate: .05, error: currencyMismatch}, {task: "send_letter", items: 1, duration: time.Second}}},
	{module: "billing", name: "close_month", doc: "Closes the books for a month.", parameters: []parameter{{"month", "str", oneOf("2026-10", "2026-11", "2026-12")}}, weight: 1,
		calls: []call{{task: "check_accounts", items: 24, duration: 40 * time.Second, failureRate: .02, error: "SystemExit: 3"}, {task: "write_journal", items: 1, duration: 15 * time.Minute}}},
	{module: "billing", name: "refund", doc: "Issues a refund after manual approval.", parameters: []parameter{order, {"amount", "float", oneOfFloats(19.5, 129.9, 248, 79.95)}}, weight: 8,
		question: "Refund **{amount} EUR** for order {order}?", calls: []call{{task: "pay", items: 1, duration: 2 * time.Second}}},
	{module: "billing", name: "send_invoices", doc: "Sends a day's invoices.", parameters: []parameter{day}, weight: 2, cron: "0 18 * * *", zone: "Europe/Berlin",
		calls: []call{{task: "create_invoice", items: 30, duration: 2 * time.Second, failureRate: .001, error: currencyMismatch}}},

	{module: "stock", name: "recount", doc: "Reconciles stock levels with the physical count.", parameters: []parameter{{"store", "str", oneOf("A1", "A2", "B7")}}, weight: 4, cron: "15 * * * *",
		calls: []call{{task: "read_scanner", items: 3, duration: 5 * time.Second, failureRate: .01, error: "OSError: [Errno 5] Input/output error"}}},
	{module: "stock", name: "reorder", doc: "Reorders products that are running low.", parameters: []parameter{{"product", "str", oneOf("lamp", "chair", "desk", "shelf")}}, weight: 10,
		question: "Order 200 more of **{product}**?", calls: []call{{task: "place_order", items: 1, duration: 2 * time.Second}}},
	{module: "stock", name: "ship_order", doc: "Packs an order and hands it to a carrier.", parameters: []parameter{order, {"speed", "str", oneOf("normal", "normal", "express")}}, weight: 90,
		calls: []call{{task: "pack", items: 1, duration: 12 * time.Second, failureRate: .02, error: "LookupError: the shelf is empty", retry: 1}, {task: "print_label", items: 1, duration: time.Second}, {task: "notify_customer", items: 1, duration: time.Second}}},
	{module: "stock", name: "move_pallets", doc: "Plans a day's pallet movements.", parameters: []parameter{day}, weight: 2, calls: []call{{task: "plan", items: 4, duration: 50 * time.Second}}},

	{module: "models", name: "train", doc: "Trains the model that recommends products.", parameters: []parameter{{"epochs", "int", intBetween(20, 60)}, {"rate", "float", oneOfFloats(.001, .003, .01)}}, weight: 3,
		calls: []call{{task: "prepare", items: 4, duration: 30 * time.Second}, {task: "fit_model", items: 1, duration: 46 * time.Minute, failureRate: .1, error: "RuntimeError: loss is NaN", metric: "loss"}}},
	{module: "models", name: "evaluate", doc: "Evaluates a model on last week's sales.", parameters: []parameter{{"model", "str", oneOf("m17", "m18", "m19")}}, weight: 3,
		calls: []call{{task: "score", items: 10, duration: 8 * time.Second}}},
	{module: "models", name: "embed", doc: "Computes embeddings for all documents. Requires a GPU.", durable: true, parameters: []parameter{{"corpus", "str", oneOf("reviews", "products", "letters")}}, weight: 1,
		calls: []call{{task: "encode", items: 3, duration: 4 * time.Minute, gpu: true}}},
	{module: "models", name: "score_leads", doc: "Scores each lead.", parameters: []parameter{{"batch", "int", intBetween(100, 200)}}, weight: 0,
		calls: []call{{task: "rate", items: 5000, duration: 2 * time.Second}}},

	{module: "reports", name: "weekly", doc: "The report for the Monday meeting.", parameters: []parameter{week}, weight: 1, cron: "0 7 * * mon", zone: "Europe/Berlin", file: "weekly.csv",
		calls: []call{{task: "collect", items: 6, duration: 10 * time.Second}}},
	{module: "reports", name: "export_table", doc: "Writes a table as CSV, and prints each row.", parameters: []parameter{{"table", "str", oneOf("orders", "customers", "invoices")}}, weight: 4, lines: 40, file: "table.csv", selfTime: 8 * time.Second},
	{module: "reports", name: "audience", doc: "Reports who has read our newsletters.", parameters: []parameter{{"campaign", "str", oneOf("spring", "summer", "autumn")}}, weight: 2, calls: []call{{task: "count", items: 3, duration: 7 * time.Second}}},
	{module: "reports", name: "quarter", doc: "The quarterly results for the bank.", parameters: []parameter{{"quarter", "str", oneOf("2026-Q2", "2026-Q3")}}, weight: 1, calls: []call{{task: "collect", items: 12, duration: 30 * time.Second}}},

	{module: "ops", name: "backup_database", doc: "Backs up a database and verifies that it can be restored.", parameters: []parameter{{"database", "str", oneOf("shop", "books")}}, weight: 1, cron: "0 2 * * *", zone: "Europe/Berlin",
		calls: []call{{task: "dump", items: 1, duration: 22 * time.Minute, failureRate: .15, error: "OSError: [Errno 28] No space left on device"}, {task: "try_restore", items: 1, duration: 9 * time.Minute}}},
	{module: "ops", name: "check_disks", doc: "Warns before a disk is full.", weight: 1, cron: "5 * * * *", lines: 3, selfTime: 2 * time.Second},
	{module: "ops", name: "renew_certificates", doc: "Renews certificates that expire soon.", weight: 1, cron: "0 3 1,15 * *", lines: 4, selfTime: 9 * time.Second},
	{module: "ops", name: "clean_up", doc: "Removes files that are no longer needed.", parameters: []parameter{{"days", "int", intBetween(7, 60)}}, weight: 2, lines: 12, selfTime: 70 * time.Second},

	{module: "web", name: "crawl", doc: "Crawls a site and finds broken links.", parameters: []parameter{site}, weight: 0,
		calls: []call{{task: "read_page", items: 5000, duration: time.Second, error: "HTTPError: 404 Not Found"}}},
	{module: "web", name: "build_search", doc: "Builds the search index.", parameters: []parameter{{"language", "str", oneOf("de", "en", "fr")}}, weight: 4, calls: []call{{task: "index", items: 7, duration: 20 * time.Second}}},
	{module: "web", name: "thumbnails", doc: "Generates thumbnails of large images.", parameters: []parameter{{"folder", "str", oneOf("lamps", "chairs", "desks")}}, weight: 6,
		calls: []call{{task: "resize", items: 25, duration: 3 * time.Second, failureRate: .002, error: "UnidentifiedImageError: cannot identify image file 'IMG_2041.heic'"}}},
	{module: "web", name: "publish", doc: "Publishes the site.", parameters: []parameter{site}, weight: 8, calls: []call{{task: "build", items: 1, duration: 35 * time.Second}, {task: "upload", items: 1, duration: 8 * time.Second}}},

	{module: "people", name: "payroll", doc: "Pays a month's salaries after manual approval.", parameters: []parameter{{"month", "str", oneOf("2026-11", "2026-12")}}, weight: 1,
		question: "Pay the salaries for **{month}**?", calls: []call{{task: "compute", items: 20, duration: 2 * time.Second}}},
	{module: "people", name: "holidays", doc: "Notifies teams of who is away next week.", parameters: []parameter{week}, weight: 1, lines: 6, selfTime: 3 * time.Second},
	{module: "people", name: "welcome", doc: "Sets up accounts for a new colleague.", parameters: []parameter{{"team", "str", oneOf("sales", "stock", "web")}}, weight: 2, calls: []call{{task: "create_account", items: 4, duration: 5 * time.Second}}},

	{module: bank, name: "import_statement", doc: "Imports a bank statement.", parameters: []parameter{{"path", "Path", nil}}, lines: 8, selfTime: 14 * time.Second},
	{module: bank, name: "match_payments", doc: "Matches payments with open invoices.", lines: 5, selfTime: 40 * time.Second},
	{module: bank, name: "dispute", doc: "Disputes a chargeback.", parameters: []parameter{order}, lines: 2, selfTime: 3 * time.Second},
	{module: bank, name: "await_payment", doc: "Waits until an order is paid.", parameters: []parameter{order}, durable: true},
}
