package planted

const (
	diskPlan     = "engine/internal/diskmodel/plan.go"
	diskEstimate = "engine/internal/diskmodel/estimate.go"
	diskModel    = "engine/internal/diskmodel/model.go"
)

// diskRules disables each rule of the disk model.
var diskRules = []plan{
	{unit("engine/internal/diskmodel", "TestWhichLogsTakeTurns|TestTurnsStayWithinTheIOPS|"+
		"TestAPlanSwitchesFewLogs|TestAPlanOutlastsALull|TestIdleLogsAreForgotten"), []bug{
		{"every log takes turns", []edit{{diskPlan, "x.once = short &&", "x.once = (short || true) &&"}}},
		{"a light log takes turns", []edit{{diskPlan, "rate < meanRate/lightDivisor", "rate < 0*meanRate"}}},
		{"turns exceed the IOPS", []edit{{diskPlan, "leastTurns+needs <= p.turns", "true"}}},
		{"small batches take turns", []edit{{diskPlan, "batchBytes < float64(LeastBatch(writeOnce))", "false"}}},
		{"small portions take turns", []edit{{diskPlan, "max(batchBytes, rate*longest) < float64(writeOnce/plannedDivisor)", "false"}}},
		{"large batches take turns", []edit{{diskPlan, "batchBytes >= float64(writeOnce)", "false"}}},
		{"slow logs take turns on a fast disk", []edit{{diskPlan, ">= float64(p.leastPortion)", ">= 0"}}},
		{"a log switches back at once", []edit{{diskPlan, "available -= spareShare * throughput", ""}}},
		{"a busier log displaces a chosen one", []edit{{diskPlan, "return 2 * l.bytes", "return l.bytes"}}},
		{"portions have no overhead", []edit{{diskPlan, "*portionOverhead", "*0"}}},
		{"a disk that seeks has no turns", []edit{{diskPlan, "leastTurnsShare*iops", "0"}}},
		{"groups wait without a bound", []edit{{diskPlan, "longestInterval.Seconds()", "1"}}},
		{"a plan ends in a lull", []edit{{diskPlan, "p.below < endingTime", "p.below == 0"}}},
		{"a plan ends where it begins", []edit{{diskPlan, "> plannedShare*ceiling", "> planAbove*ceiling"}}},
		{"a light load is tracked", []edit{{diskPlan, "trackAbove*ceiling", "0"}}},
		{"idle logs are tracked", []edit{{diskPlan, "x.batches < forgottenBatches", "false"}}},
	}},
	{unit("engine/internal/diskmodel", "TestOnlyAStandingBacklogStartsAnEstimate|TestTermsGrowOnlyWhileTheBacklogReturns|"+
		"TestWhatABacklogDoesToAnEstimate|TestABacklogUnderAPlanRenewsNothing"), []bug{
		{"a light load refutes an estimate", []edit{{diskEstimate, "plannedShare*e.ceiling", "0"}}},
		{"nothing refutes an estimate", []edit{{diskEstimate, "e.refuting >= refutedAfter", "false"}}},
		{"a stall counts as a backlog", []edit{{diskEstimate, " && e.stalled", ""}}},
		{"a plan renews its estimate", []edit{{diskEstimate, "if applied && !e.valid()", "if false"}}},
		{"syncs understate the throughput", []edit{{diskEstimate, "leastShare*", "0*"}}},
		{"a renewal is slow", []edit{{diskEstimate, "needed = confirmingWindows", ""}}},
		{"a draining backlog counts", []edit{{diskEstimate, "case b.draining(), ", "case "}}},
		{"a backlog of large batches counts", []edit{{diskEstimate, "smallDivisor*asked.small < asked.load", "false"}}},
		{"a plan never backs off", []edit{{diskEstimate, "backoff*(", "1*("}}},
		{"a plan backs off too far", []edit{{diskEstimate, "max(wrote, backoff", "max(0, backoff"}}},
		{"an untested term grows", []edit{{diskEstimate, "case confirms && e.valid():", "case false:"}}},
		{"any throughput confirms an estimate", []edit{{diskEstimate, "confirmingShare*e", "10*e"}}},
		{"terms grow without a bound", []edit{{diskEstimate, ", longestTerm)", ")"}}},
	}},
	{unit("engine/internal/diskmodel", "TestTheThresholdFollowsTheCostOfASync|TestWhatIsABacklog|"+
		"TestAStreakLowersTheThresholdForAWhile|TestHowAnEstimateIsApplied|TestOnlyADiskThatSeeksHasItsIOPSMeasured|TestWithoutAPlanSmallPortionsStayInTheFrame"), []bug{
		{"a plan ignores the margin", []edit{{diskModel, "-m.estimate.margin", ""}}},
		{"an estimate applies to a lighter load", []edit{{diskModel, "= m.estimate.ceiling, ", "= m.estimate.throughput, "}}},
		{"a plan waits for the average", []edit{{diskModel, "m.recent = w.demand()", ""}}},
		{"every disk is slow", []edit{{diskModel, "m.plan.leastPortion = m.writeOnce", ""}}},
		{"every disk seeks", []edit{{diskModel, "opBytes < seekBytes", "opBytes == 0"}}},
		{"no disk seeks", []edit{{diskModel, "opBytes < seekBytes", "true"}}},
		{"a plan outlasts a pause", []edit{{diskModel, "m.plan.end()", ""}}},
		{"a small queue is a backlog", []edit{{diskModel, "g.Bytes+g.Queued >= backlogBytes && ", ""}}},
		{"a short wait is a backlog", []edit{{diskModel, "max(backlogTime, ", "max(0, "}}},
		{"a slow flush is a backlog", []edit{{diskModel, "backlogFlushes*", "0*"}}},
		{"waiting for a turn is a backlog", []edit{{diskModel, "+2*m.plan.cycle", ""}}},
		{"producers that wait have no backlog", []edit{{diskModel, "max(g.Queued, g.Bytes)", "g.Queued"}}},
		{"a streak never ends", []edit{{diskModel, " && now.Sub(s.reached) < continuedTime", ""}}},
		{"a streak never continues", []edit{{diskModel, "return continues &&", "return false &&"}}},
		{"small portions are placed without a plan", []edit{{diskModel, "m.writeOnce / heavyDivisor", "m.writeOnce / overloadDivisor"}}},
		{"a light group lowers the threshold", []edit{{diskModel, " && groupBytes >= HeavyGroup", ""}}},
	}},
}
