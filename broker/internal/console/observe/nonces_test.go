package observe

import "testing"

// A broker that has forgotten a submission refuses its nonce, and accepts later ones.
func TestNoncesExpire(t *testing.T) {
	var n Nonces
	submit := func() Submission {
		n.Issue(1)
		return Submission{Process: n.process, Serial: n.issued, Digest: "d"}
	}
	oldest := submit()
	if first, second := n.Redeem(oldest), n.Redeem(oldest); first != First || second != Repeated {
		t.Fatalf("got %q and %q", first, second)
	}
	for range maxRedeemed {
		if got := n.Redeem(submit()); got != First {
			t.Fatalf("a new submission is %q", got)
		}
	}
	if got := n.Redeem(oldest); got != Unverified || len(n.redeemed) != maxRedeemed {
		t.Errorf("a forgotten submission is %q, and %d are kept", got, len(n.redeemed))
	}
}
