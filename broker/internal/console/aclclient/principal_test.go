package aclclient

import "testing"

func TestPrincipalOfEnteredName(t *testing.T) {
	for _, bare := range []string{"alice", "*", "svc:billing", "CN=kafka:1,O=Example", "spiffe://example.org/ns/shop/sa/cart",
		"system:serviceaccount:shop:cart"} {
		if got := Principal(bare); got != "User:"+bare || Principal(got) != got {
			t.Errorf("%s becomes %s, and then %s", bare, got, Principal(got))
		}
	}
	for _, typed := range []string{"", "Group:payments", "Group:cn=ops", "Group://ops", "RedpandaRole:admin", "user:typo"} {
		if got := Principal(typed); got != typed {
			t.Errorf("%s becomes %s", typed, got)
		}
	}
}
