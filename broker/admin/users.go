package admin

import (
	"context"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"hash"
	"math/big"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// User is a user with SCRAM credentials.
type User struct {
	User       string   `json:"user"`
	Mechanisms []string `json:"mechanisms"`
}

var (
	// ErrUserExists reports an attempt to create an existing user.
	ErrUserExists = errors.New("user already exists")
	// ErrNoUser reports that a user does not exist.
	ErrNoUser = errors.New("no such user")
)

// scramIterations is Kafka's default.
const scramIterations = 4096

var scramHashes = map[kadm.ScramMechanism]func() hash.Hash{kadm.ScramSha256: sha256.New, kadm.ScramSha512: sha512.New}

// Users lists the named users, or all.
func (c *Client) Users(ctx context.Context, names ...string) ([]User, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	const what = "list users"
	all, err := c.kadm.DescribeUserSCRAMs(ctx, names...)
	if err != nil {
		return nil, c.explain(what, err)
	}
	rows := []User{}
	for _, u := range all {
		switch {
		case errors.Is(u.Err, kerr.ResourceNotFound):
			err = errors.Join(err, fmt.Errorf("%w: %q; `streambus user list` lists the users", ErrNoUser, u.User))
			continue
		case u.Err != nil:
			err = errors.Join(err, c.kadmError(what, u.Err, u.ErrMessage))
			continue
		}
		row := User{User: u.User}
		for _, i := range u.CredInfos {
			row.Mechanisms = append(row.Mechanisms, i.Mechanism.String())
		}
		slices.Sort(row.Mechanisms)
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b User) int { return strings.Compare(a.User, b.User) })
	return rows, err
}

// SetPassword creates a user if isNew is true, and otherwise changes a password. It sets both SCRAM mechanisms, because
// clients differ in which they support. Errors: ErrUserExists, ErrNoUser.
func (c *Client) SetPassword(ctx context.Context, user, password string, isNew bool) (User, error) {
	if user == "" || password == "" || strings.ContainsAny(user+password, "\x00\r\n") {
		return User{}, fmt.Errorf("%w: a user name or password must not be empty, or contain a line break or NUL", ErrOptions)
	}
	_, err := c.Users(ctx, user)
	switch {
	case err == nil && isNew:
		return User{}, fmt.Errorf("%w: %q; `streambus user password` changes the password", ErrUserExists, user)
	case errors.Is(err, ErrNoUser) && isNew:
	case err != nil:
		return User{}, err
	}
	var set []kadm.UpsertSCRAM
	row := User{User: user}
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		one := kadm.UpsertSCRAM{User: user, Mechanism: m, Iterations: scramIterations, Salt: newSalt()}
		if one.SaltedPassword, err = pbkdf2.Key(scramHashes[m], password, one.Salt, scramIterations, scramHashes[m]().Size()); err != nil {
			return User{}, fmt.Errorf("hash the password: %w", err)
		}
		set, row.Mechanisms = append(set, one), append(row.Mechanisms, m.String())
	}
	return row, c.alterUsers(ctx, "set the password of "+user, nil, set)
}

// newSalt returns a salt in the format of Kafka's tools, so that it does not reveal which tool created the user.
func newSalt() []byte {
	n, _ := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 130)) // never fails
	return n.Append(nil, 36)
}

// DeleteUser deletes all of a user's SCRAM credentials. Errors: ErrNoUser.
func (c *Client) DeleteUser(ctx context.Context, user string) error {
	found, err := c.Users(ctx, user)
	if err != nil {
		return err
	}
	var del []kadm.DeleteSCRAM
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		if slices.Contains(found[0].Mechanisms, m.String()) {
			del = append(del, kadm.DeleteSCRAM{User: user, Mechanism: m})
		}
	}
	return c.alterUsers(ctx, "delete "+user, del, nil)
}

// alterUsers applies the changes to one user's credentials, atomically if the cluster allows it. Apache Kafka rejects a
// request that names a user twice, even for different mechanisms, so it gets one request for each mechanism.
func (c *Client) alterUsers(ctx context.Context, what string, del []kadm.DeleteSCRAM, set []kadm.UpsertSCRAM) error {
	err := c.alterCredentials(ctx, what, del, set)
	if !errors.Is(err, kerr.DuplicateResource) {
		return err
	}
	for i, d := range del {
		if err := c.alterCredentials(ctx, what+" for "+d.Mechanism.String(), del[i:i+1], nil); err != nil {
			return err
		}
	}
	for i, s := range set {
		if err := c.alterCredentials(ctx, what+" for "+s.Mechanism.String(), nil, set[i:i+1]); err != nil {
			return err
		}
	}
	return nil
}

func (c *Client) alterCredentials(ctx context.Context, what string, del []kadm.DeleteSCRAM, set []kadm.UpsertSCRAM) error {
	ctx, done := c.withTimeout(ctx)
	defer done()
	all, err := c.kadm.AlterUserSCRAMs(ctx, del, set)
	if err != nil {
		return c.explain(what, err)
	}
	for _, r := range all {
		if r.Err != nil {
			err = errors.Join(err, c.kadmError(what, r.Err, r.ErrMessage))
		}
	}
	return err
}
