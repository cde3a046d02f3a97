"""Topic settings that the scripts share."""

def retention(default):
    """Declares --retention, and returns the config of a topic that keeps its records for that long.

    A default of 0s leaves the retention to the cluster.
    """
    keep = param("retention", default, help = "how long the topic keeps its records, and so how far consumers may lag; 0s: the cluster's default")
    ms = int(keep / dur("1ms"))
    return {"retention.ms": str(ms), "segment.ms": str(max(ms // 6, 1))} if ms else {}
