package registry

import (
	"errors"
	"fmt"
	"net/http"
)

// Code is an error code of Confluent's REST API. Its first three digits are the HTTP status.
type Code int

// The error codes.
const (
	BadRequest            Code = 400
	Denied                Code = 40301
	SubjectNotFound       Code = 40401
	VersionNotFound       Code = 40402
	SchemaNotFound        Code = 40403
	SubjectSoftDeleted    Code = 40404
	SubjectNotSoftDeleted Code = 40405
	VersionSoftDeleted    Code = 40406
	VersionNotSoftDeleted Code = 40407
	ConfigNotFound        Code = 40408
	ModeNotFound          Code = 40409
	Incompatible          Code = 409
	InvalidSchema         Code = 42201
	InvalidVersion        Code = 42202
	InvalidConfig         Code = 42203
	InvalidMode           Code = 42204
	NotPermitted          Code = 42205
	Referenced            Code = 42206
	InvalidSubject        Code = 42208
	TooLarge              Code = 42209
	ContextNotEmpty       Code = 42211
	StoreFailed           Code = 50001
	TimedOut              Code = 50002
)

// Status returns the HTTP status of the code.
func (c Code) Status() int {
	for c >= 1000 {
		c /= 10
	}
	return int(c)
}

// Error is an error with a code for the client.
type Error struct {
	Code    Code   `json:"error_code"`
	Message string `json:"message"`
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an *Error.
func Errorf(c Code, format string, args ...any) error { return &Error{c, fmt.Sprintf(format, args...)} }

// AsError returns err as an *Error. Any other error becomes StoreFailed.
func AsError(err error) *Error {
	if e := (*Error)(nil); errors.As(err, &e) {
		return e
	}
	return &Error{StoreFailed, err.Error()}
}

func hasCode(err error, c Code) bool { return err != nil && AsError(err).Code == c }

// dependsOnAbsence reports whether a state that lacks recent writes could cause err.
func dependsOnAbsence(err error) bool {
	return err != nil && AsError(err).Code.Status() == http.StatusNotFound || errors.Is(err, errNoReference)
}

// errNoReference accompanies InvalidSchema if a referenced version does not exist.
var errNoReference = errors.New("unresolved reference")

// Some clients match the first sentence of these messages.

func subjectNotFound(subject string) error {
	return Errorf(SubjectNotFound, "Subject '%s' not found.", subject)
}

func versionNotFound(number int32) error {
	return Errorf(VersionNotFound, "Version %d not found.", number)
}

func schemaNotFound(id any) error { return Errorf(SchemaNotFound, "Schema %v not found", id) }
