package planted

// drills are bugs with which a hook would stop a broker unsafely.
var drills = []plan{
	{unit("loadscript/internal/cluster/drill", "TestOneGoodCheckIsNotEnough"), []bug{
		{"one-check-of-the-ISRs", []edit{{"loadscript/internal/cluster/drill/cluster.go", "confirmations = 2", "confirmations = 1"}}},
	}},
	{unit("loadscript/internal/cluster/drill", "TestChecksDoNotPassBlind"), []bug{
		{"hidden-topics", []edit{{"loadscript/internal/cluster/drill/operator.go", "o.checkVisibility, o.checkQuorum,", "o.checkQuorum,"}}},
		{"no-quorum-check", []edit{{"loadscript/internal/cluster/drill/operator.go", "o.checkVisibility, o.checkQuorum,", "o.checkVisibility,"}}},
	}},
}
