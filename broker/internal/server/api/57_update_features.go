package api

import (
	"fmt"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// updateFeatures sets feature levels, atomically in every version.
func updateFeatures(r *request) (listen.Pending, error) {
	var req wire.UpdateFeaturesRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	if denied := r.authorizeCluster(acl.Alter); denied != nil {
		return r.respond(&wire.UpdateFeaturesResponse{ErrorCode: r.s.codeOf(denied), ErrorMessage: message(denied)}), nil
	}

	updates := make([]meta.FeatureUpdate, len(req.FeatureUpdates))
	var err error
	for i, u := range req.FeatureUpdates {
		updates[i] = meta.FeatureUpdate{Name: u.Feature, Level: u.MaxVersionLevel, Type: meta.Upgrade(u.UpgradeType)}
		// Version 0 has a flag in place of the upgrade type.
		if r.version == 0 {
			updates[i].Type = meta.UpgradeOnly
			if u.AllowDowngrade {
				updates[i].Type = meta.SafeDowngrade
			}
		}
		if highest := highestLevel(r.s, u.Feature); u.MaxVersionLevel > highest {
			err = fmt.Errorf("%w: %s level %d; this broker supports at most %d", meta.ErrFeature, u.Feature, u.MaxVersionLevel, highest)
		}
	}

	if err == nil {
		err = r.s.Store.UpdateFeatures(r.ctx, updates, req.ValidateOnly)
	}
	resp := &wire.UpdateFeaturesResponse{ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)}
	if err != nil {
		return r.respond(resp), nil
	}

	for _, u := range updates {
		if !req.ValidateOnly {
			r.auditChange("feature level set", "feature", u.Name, "level", u.Level)
		}
		if r.version < 2 {
			resp.Results = append(resp.Results, wire.UpdateFeaturesResponseResult{Feature: u.Name})
		}
	}
	return r.respond(resp), nil
}

func retryUpdateFeatures(_, partial wire.Message) mergeFunc {
	return retryWhole(partial.(*wire.UpdateFeaturesResponse).ErrorCode == wire.CodeNotController)
}
