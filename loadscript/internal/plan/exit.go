package plan

import "fmt"

// ExitCode is the process exit status. The numbers follow k6, so existing pipelines recognize them; 94 to 96 are
// specific to loadscript. When several apply, the most severe wins: see Worse.
type ExitCode int

// The exit codes of loadscript.
const (
	ExitPass        ExitCode = 0   // all thresholds and invariants passed
	ExitInternal    ExitCode = 1   // loadscript itself failed (a bug, a full disk)
	ExitUnreachable ExitCode = 94  // the cluster could not be reached or rejected a probe record, or a fault could not be applied
	ExitInvalid     ExitCode = 95  // the generator was the bottleneck, or a fault did not take effect
	ExitInvariant   ExitCode = 96  // records were lost, duplicated, reordered or corrupted; the most severe
	ExitThreshold   ExitCode = 99  // a threshold failed
	ExitConfig      ExitCode = 104 // invalid flags or configuration
	ExitSignal      ExitCode = 105 // stopped by a signal; the report is still written
	ExitScript      ExitCode = 107 // the script has errors
	ExitKilled      ExitCode = 130 // the run did not finish; its results are the last checkpoint
)

// exitDocs is in the order in which `loadscript doc exit-codes` prints it.
var exitDocs = []struct {
	Code ExitCode
	Doc  string
}{
	{ExitPass, "passed: every threshold and every invariant held"},
	{ExitUnreachable, "the cluster could not be reached, or records could not be verified"},
	{ExitInvalid, "the measurement is invalid: a validity check failed, or a check had too little to judge"},
	{ExitInvariant, "an invariant was violated: records lost, duplicated, reordered or corrupted (overrides all other codes)"},
	{ExitThreshold, "a threshold failed"},
	{ExitConfig, "bad flags or configuration"},
	{ExitSignal, "stopped by a signal; the report is still written"},
	{ExitScript, "the script has errors: each is listed with its position"},
	{ExitKilled, "the run did not finish: after a second signal or a kill, the report is partial"},
	{ExitInternal, "loadscript itself failed"},
}

// ExitCodes lists every exit code with its meaning, success first.
func ExitCodes() (codes []ExitCode, docs []string) {
	for _, e := range exitDocs {
		codes, docs = append(codes, e.Code), append(docs, e.Doc)
	}
	return codes, docs
}

// String returns the code's meaning.
func (c ExitCode) String() string {
	for _, e := range exitDocs {
		if e.Code == c {
			return e.Doc
		}
	}
	return fmt.Sprintf("exit code %d", int(c))
}

// bySeverity orders the exit codes from least to most severe.
var bySeverity = []ExitCode{ExitPass, ExitSignal, ExitThreshold, ExitInvalid, ExitUnreachable, ExitInternal, ExitKilled,
	ExitConfig, ExitScript, ExitInvariant}

// Refusal reports whether the code means that the script or the flags are wrong, rather than that the run failed.
func (c ExitCode) Refusal() bool { return c == ExitConfig || c == ExitScript }

// Worse returns the more severe code. A violated invariant outranks everything, an invalid measurement outranks a
// failed threshold (its numbers cannot be trusted), and a failed threshold outranks a signal.
func Worse(a, b ExitCode) ExitCode {
	if rank(b) > rank(a) {
		return b
	}
	return a
}

func rank(c ExitCode) int {
	for i, h := range bySeverity {
		if h == c {
			return i
		}
	}
	return len(bySeverity) // unknown codes rank as most severe
}
