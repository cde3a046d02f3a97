package api

import (
	"regexp"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// softwareName matches a valid client software name or version (KIP-511).
var softwareName = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

// apiVersions advertises the supported API versions and feature levels.
func apiVersions(r *request) (listen.Pending, error) {
	var req wire.APIVersionsRequest
	if err := req.Decode(r.version, r.body); err != nil {
		return nil, err
	}

	resp := new(wire.APIVersionsResponse)
	resp.Default()
	if r.version >= 3 && (!softwareName.Match(req.ClientSoftwareName) || !softwareName.Match(req.ClientSoftwareVersion)) {
		resp.ErrorCode = wire.CodeInvalidRequest
		return r.respond(resp), nil
	}
	r.session.tracked.setSoftware(req.ClientSoftwareName, req.ClientSoftwareVersion)

	image := r.s.Store.Image()
	resp.ErrorCode = checkDestination(&req, image.ClusterID, r.s.NodeID)
	if resp.ErrorCode != wire.CodeNone {
		return r.respond(resp), nil
	}

	resp.APIKeys = r.s.ranges
	resp.FinalizedFeaturesEpoch = image.FeaturesEpoch
	for _, f := range meta.Features {
		// This feature is hidden until the cluster uses tiered storage. Tools would try to raise it, which only the
		// controller may do.
		if f.Name == meta.RemoteStorage && !image.Tiered() {
			continue
		}
		// A standalone broker has neither an autopilot nor replication.
		if (f.Name == meta.AutopilotVersion || f.Name == meta.ReplicationVersion) && r.s.Cluster == nil {
			continue
		}

		if highest := highestLevel(r.s, f.Name); highest > 0 {
			resp.SupportedFeatures = append(resp.SupportedFeatures,
				wire.APIVersionsSupportedFeature{Name: f.Name, MinVersion: f.Min, MaxVersion: highest})
		}
		if level := effectiveLevel(r.s, image, f.Name); level > 0 { // Level 0 means that the feature is not finalized.
			resp.FinalizedFeatures = append(resp.FinalizedFeatures,
				wire.APIVersionsFinalizedFeature{Name: f.Name, MinVersionLevel: level, MaxVersionLevel: level})
		}
	}
	return r.respond(resp), nil
}

// checkDestination sends a client back to its bootstrap servers if it expected another cluster or broker at this
// address (KIP-1242).
func checkDestination(req *wire.APIVersionsRequest, cluster meta.UUID, node int32) wire.ErrorCode {
	switch {
	case (req.ClusterID == nil) != (req.NodeID == -1):
		return wire.CodeInvalidRequest
	case req.ClusterID != nil && (string(req.ClusterID) != cluster.String() || req.NodeID != node):
		return wire.CodeRebootstrapRequired
	}
	return wire.CodeNone
}

// highestLevel returns the highest supported level of a feature, or 0 if it is unknown. group.version is capped by the
// API table, so that no client tries a request that is not served.
func highestLevel(s *Server, feature string) int16 {
	if feature == "group.version" && !serves(s, wire.KeyConsumerGroupHeartbeat) {
		return 0
	}
	for _, f := range meta.Features {
		if f.Name == feature {
			return f.Max
		}
	}
	return 0
}

// effectiveLevel returns the feature level that clients may rely on: the finalized one, capped by highestLevel and by
// the level at startup (Options.Levels).
func effectiveLevel(s *Server, image *meta.Image, feature string) int16 {
	level := min(image.Level(feature), highestLevel(s, feature))
	if started, ok := s.Levels[feature]; ok {
		level = min(level, started)
	}
	return level
}

func serves(s *Server, k wire.Key) bool {
	for _, r := range s.ranges {
		if r.Key == k {
			return true
		}
	}
	return false
}
