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

// User is somebody who can log in with a password.
type User struct {
	User       string   `json:"user"`
	Mechanisms []string `json:"mechanisms"`
}

var (
	// ErrUserExists: a user that is to be made is there.
	ErrUserExists = errors.New("the user exists")
	// ErrNoUser: there is no such user.
	ErrNoUser = errors.New("there is no such user")
)

// scramRounds is Kafka's default.
const scramRounds = 4096

var scramHashes = map[kadm.ScramMechanism]func() hash.Hash{kadm.ScramSha256: sha256.New, kadm.ScramSha512: sha512.New}

// Users lists users: those named, or all.
func (c *Client) Users(ctx context.Context, names ...string) ([]User, error) {
	ctx, done := c.within(ctx)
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
			err = errors.Join(err, fmt.Errorf("%w: %q; `streambus user list` shows those that there are", ErrNoUser, u.User))
			continue
		case u.Err != nil:
			err = errors.Join(err, c.refused(what, u.Err, u.ErrMessage))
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

// SetPassword makes a user, or gives one that exists another password, for both of SCRAM's mechanisms: clients differ in which they take.
// Errors: ErrUserExists where a new one is wanted, ErrNoUser where an old one is.
func (c *Client) SetPassword(ctx context.Context, user, password string, isNew bool) (User, error) {
	if user == "" || password == "" || strings.ContainsAny(user+password, "\x00\r\n") {
		return User{}, fmt.Errorf("%w: neither a user's name nor a password may be empty or have a line's end in it", ErrOptions)
	}
	_, err := c.Users(ctx, user)
	switch {
	case err == nil && isNew:
		return User{}, fmt.Errorf("%w: %q; `streambus user password` gives another password", ErrUserExists, user)
	case errors.Is(err, ErrNoUser) && isNew:
	case err != nil:
		return User{}, err
	}
	var set []kadm.UpsertSCRAM
	row := User{User: user}
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		one := kadm.UpsertSCRAM{User: user, Mechanism: m, Iterations: scramRounds, Salt: newSalt()}
		if one.SaltedPassword, err = pbkdf2.Key(scramHashes[m], password, one.Salt, scramRounds, scramHashes[m]().Size()); err != nil {
			return User{}, fmt.Errorf("hash the password: %w", err)
		}
		set, row.Mechanisms = append(set, one), append(row.Mechanisms, m.String())
	}
	return row, c.alterUsers(ctx, "set the password of "+user, nil, set)
}

// newSalt makes one that looks like those of Kafka's tools: nobody learns from it who made the user.
func newSalt() []byte {
	n, _ := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 130)) // never fails
	return n.Append(nil, 36)
}

// DeleteUser takes a user's passwords away, whichever there are. Errors: ErrNoUser.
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
	ctx, done := c.within(ctx)
	defer done()
	all, err := c.kadm.AlterUserSCRAMs(ctx, del, set)
	if err != nil {
		return c.explain(what, err)
	}
	for _, r := range all {
		if r.Err != nil {
			err = errors.Join(err, c.refused(what, r.Err, r.ErrMessage))
		}
	}
	return err
}
