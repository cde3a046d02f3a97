package web

// A route maps a URL to a page.
type route struct {
	pattern  string // for http.ServeMux, without the prefix /console
	section  string // the entry of the navigation to highlight
	template string // in templates, without .html
	// handle returns the template's .Data, or a response: a redirect, a fragment or an http.Handler
	handle func(*request) (any, error)
}

// Group names may be any text, even "..", so they travel in the query and not in the path.
var routes = []route{
	{"GET /{$}", "Overview", "overview", overviewPage},
	{"GET /brokers/{broker}", "Overview", "broker", brokerPage},
	{"GET /topics", "Topics", "topics", topicsPage},
	{"GET /topics/{topic}", "Topics", "records", recordsPage},
	{"GET /topics/{topic}/records/{partition}/{offset}", "Topics", "record", recordPage},
	{"GET /topics/{topic}/records/{partition}/{offset}/{field}", "Topics", "record", downloadRecord},
	{"GET /topics/{topic}/export", "Topics", "records", exportRecords},
	{"GET /topics/{topic}/partitions", "Topics", "partitions", partitionsPage},
	{"GET /topics/{topic}/groups", "Topics", "topic_groups", topicGroupsPage},
	{"GET /topics/{topic}/schema", "Topics", "topic_schema", topicSchemaPage},
	{"GET /topics/{topic}/settings", "Topics", "topic_settings", topicSettingsPage},
	{"GET /topics/{topic}/access", "Topics", "topic_access", topicAccessPage},
	{"GET /groups", "Groups", "groups", groupsPage},
	{"GET /group", "Groups", "group", groupPage},
	{"GET /schemas", "Schemas", "schemas", subjectsPage},
	{"GET /schema", "Schemas", "schema", subjectPage},
	{"GET /schema/check", "Schemas", "form", checkSchemaPage},
	{"POST /schema/check", "Schemas", "form", checkSchemaPage},
	{"GET /clients", "Clients", "clients", clientsPage},
	{"GET /clients/load", "Clients", "load", loadPage},
	{"GET /clients/refused", "Clients", "refused", refusedPage},
	{"GET /access", "Access", "acls", aclsPage},
	{"GET /access/users", "Access", "users", usersPage},
	{"GET /access/quotas", "Access", "quotas", quotasPage},
	{"GET /access/check", "Access", "check", checkPage},
}

// A link is an entry of the navigation or of a row of tabs. Its path is relative to the console, or to the topic.
type link struct{ Label, Path string }

// sections is the navigation. Each needs an icon in templates/_icons.html.
var sections = []link{
	{"Overview", "/"},
	{"Topics", "/topics"},
	{"Groups", "/groups"},
	{"Schemas", "/schemas"},
	{"Clients", "/clients"},
	{"Access", "/access"},
}

var topicTabs = []link{
	{"Records", ""},
	{"Partitions", "/partitions"},
	{"Groups", "/groups"},
	{"Schema", "/schema"},
	{"Settings", "/settings"},
	{"Access", "/access"},
}

var accessTabs = []link{
	{"ACLs", "/access"},
	{"Users", "/access/users"},
	{"Quotas", "/access/quotas"},
	{"Check a permission", "/access/check"},
}

// Patterns lists the routes of all pages and forms, so that tests can prove that they cover each.
func Patterns() (all []string) {
	for _, r := range allRoutes(false) {
		all = append(all, r.pattern)
	}
	return all
}

func allRoutes(readOnly bool) []route {
	all := append([]route(nil), routes...)
	for _, f := range forms {
		if !readOnly {
			all = append(all, route{"GET /forms/" + f.name, f.section, "form", f.show},
				route{"POST /forms/" + f.name, f.section, "form", f.submit})
		}
	}
	return all
}
