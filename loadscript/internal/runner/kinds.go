package runner

// allKinds lists the kinds in the order in which they open, get ready and close. Producers precede their readers, who
// wait for the probes and must see every outcome. The wait for replies has no idle timeout, so it comes last.
var allKinds = []Kind{newWatchFlows, newProduceFlows, newConsumeFlows, newReplyFlows}
