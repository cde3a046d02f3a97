package gen

import "strings"

// The names are common ones from many countries. They are ASCII letters only, so they also fit in an address.
var (
	firstNames = strings.Fields(`Aarav Ada Ahmed Aiko Alice Amara Ana Andrea Anna Arjun Ben Camila Carlos Chen Chloe Daniel
		David Diego Elena Emil Emma Erik Eva Fatima Felix Grace Hana Hassan Hugo Ines Isabel Ivan Jack James Jin Jonas Julia Kenji
		Kofi Laura Leila Leo Liam Lucas Maria Marta Mateo Maya Mei Mia Nadia Noah Nora Olga Olivia Omar Pablo Priya Ravi Sara Sofia
		Thomas Yusuf Zoe`)
	lastNames = strings.Fields(`Adams Ali Andersson Baker Bauer Becker Bianchi Brown Castro Clark Cohen Costa Davis Demir
		Diaz Dubois Evans Fernandez Fischer Garcia Gupta Haddad Hansen Ito Ivanov Jansen Johnson Jones Khan Kim Kowalski Kumar
		Larsen Lee Lopez Martin Mensah Meyer Miller Moreau Murphy Nguyen Novak Okafor Park Patel Pereira Popescu Rossi Santos Sato
		Schmidt Sharma Silva Singh Smith Suzuki Tanaka Taylor Wang Weber Wilson Yilmaz Zhang`)
)

// exampleDomains are reserved by RFC 2606, so an application under test cannot send mail to a real person.
var exampleDomains = []string{"example.com", "example.net", "example.org"}

// oneOf is a random word of a list.
type oneOf []string

func (p oneOf) append(g *Values, dst []byte) []byte { return append(dst, p[g.rng.IntN(len(p))]...) }

// personName compiles one of plan.NameParts.
func personName(which string) part {
	switch which {
	case "first":
		return oneOf(firstNames)
	case "last":
		return oneOf(lastNames)
	}
	return list{oneOf(firstNames), literal(" "), oneOf(lastNames)}
}

// email compiles an address such as ada.novak417@example.org. An empty domain stands for exampleDomains.
func email(domain string) part {
	lower := func(names []string) oneOf { return strings.Fields(strings.ToLower(strings.Join(names, " "))) }
	domains := exampleDomains
	if domain != "" {
		domains = []string{domain}
	}
	return list{lower(firstNames), literal("."), lower(lastNames), number{lo: 1, span: 9998, step: 1}, literal("@"), oneOf(domains)}
}
