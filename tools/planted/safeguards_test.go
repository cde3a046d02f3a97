package planted

import "slices"

// safeguards has the guards of old copies, the clock, shared pools, relaxed durability and the repair of a checkpoint.
var safeguards = slices.Concat(
	guardsOf(evidence,
		guard{"a corrupt leader confirms an old copy", "TestOnlyAnIntactLeaderConfirms", always("!w.Corrupt")},
	),
	guardsOf(reconcileGate,
		guard{"a leader behind the bucket keeps no copy", "TestLogGivesWayToTheBucket",
			replace("{Copy: «engine.TieredCopy»}", "engine.NoCopy")},
	),
	guardsOf("broker/internal/tier/copies.go",
		guard{"a copy is deleted although no object has its records", "TestObjectsForACopy", never("covered < min(all.End, at.End)")},
		guard{"a copy with another history is deleted", "TestObjectsForACopy", never("epoch != all.Epoch")},
		guard{"an object is restored from other records", "TestOtherRecordsRestoreNoObject", never("rebuilt.CRC != o.CRC")},
	),
	guardsOf("internal/steady/slow.go",
		guard{"files of a slow clock age after a crash", "TestFilesAreRedatedAfterACrash",
			replace("modified.Sub(p.At) <= «maxJumpWait»", "0")},
	),
	guardsOf("internal/steady/majority.go",
		guard{"a broker dates records by its own wrong clock", "broker/sim.TestWrongClocks", replace("own.Add(chosen.Skew)", "own")},
	),
	guardsOf("broker/internal/base/fair/victim.go",
		guard{"a modest client loses its idle connection", "TestVictim", always("u.Holder == largest")},
	),
	guardsOf("engine/write_publish.go",
		guard{"a relaxed log ignores its flush count", "TestFlushRecordsBoundsTheLoss", never("l.unsynced >= limit")},
		guard{"a relaxed log does not sync a new segment's name", "TestFlushIntervalCoversNewSegments", always("p.linked.Load()")},
	),
	guardsOf("engine/internal/recovery/rebuild.go",
		guard{"a repair uses an outdated checkpoint", "engine.TestRepairRevivesNoDeletedRecord", never("«outdated» || err != nil")},
		guard{"a repair ends a log at a compacted gap", "engine.TestRepairAfterAnInterruptedCompaction", always("!compacted")},
	),
)
