package engine

import "github.com/streambus/streambus/engine/internal/setaside"

// The types that describe set-aside/. Package internal/setaside documents them.
type (
	Prefix    = setaside.Prefix
	Copy      = setaside.Copy
	CopyState = setaside.CopyState
	Contents  = setaside.Contents
	Removal   = setaside.Removal
)

// The values of CopyState.
const (
	NoCopy          = setaside.NoCopy
	PendingCopy     = setaside.PendingCopy
	KeptCopy        = setaside.KeptCopy
	LastCopy        = setaside.LastCopy
	TieredCopy      = setaside.TieredCopy
	UnconfirmedCopy = setaside.UnconfirmedCopy
)

// UnknownEpoch precedes all leader epochs.
const UnknownEpoch = setaside.UnknownEpoch
