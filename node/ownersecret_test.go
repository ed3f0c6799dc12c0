package node

import (
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/service/owner"
)

// anotherUser is a user whose processes the kernel reports as neither those of root nor those of the user who runs the test.
func anotherUser(t *testing.T) user {
	return user{stateDir: t.TempDir(), otherEnd: func(net.Conn, bool) (int, bool) { return os.Geteuid() + 1, true }}
}

// Every program on the machine can reach a node on loopback. Only the user that
// runs the node becomes its administrator.
func TestOnlyTheOwnerCreatesTheFirstKey(t *testing.T) {
	t.Parallel()
	o := peered(t, "a")
	o.user = user{stateDir: t.TempDir()}
	n := open(t, o)
	waitReady(t, n)
	url := "http://" + n.HTTPAddr() + "/v1/keys"
	mine, err := owner.LoadSecret(o.user.stateDir, t.TempDir(), n.log)
	if err != nil {
		t.Fatal(err)
	}
	until := time.Now().Add(time.Minute).Unix()
	for _, token := range []string{"", "nonsense", access.NewOwnerSecret([32]byte{1}).Pass(portOf(n.HTTPAddr()), until), mine.Pass(1, until)} {
		if got := statusFor(t, "POST", url, "", `{"role":"admin"}`, "Authorization", "Bearer "+token); got != http.StatusForbidden {
			t.Errorf("with %q: %d", token, got)
		}
	}
	if !n.guard.Keyless() {
		t.Fatal("a key was created")
	}
	// What existing programs do without a key still works.
	if !consume(t, n, "x", 1) {
		t.Error("a consumer is refused")
	}
	if got := statusFor(t, "GET", url, "", ""); got != http.StatusOK {
		t.Errorf("list of keys: %d", got)
	}
	pass := "Bearer " + mine.Pass(portOf(n.HTTPAddr()), until)
	if got := statusFor(t, "POST", url, "page.example", `{"role":"admin"}`, "Authorization", pass); got != http.StatusForbidden {
		t.Errorf("a page with a pass: %d", got)
	}
	if got := statusFor(t, "POST", url, "", `{"role":"admin"}`, "Authorization", pass); got != http.StatusCreated {
		t.Errorf("the owner: %d", got)
	}
	if got := statusFor(t, "POST", url, "", `{"role":"admin"}`, "Authorization", pass); got != http.StatusUnauthorized {
		t.Errorf("a pass after the first key: %d", got)
	}
}

// A node of another user cannot join over loopback, and gets no data.
func TestANodeOfAnotherUserGetsNothing(t *testing.T) {
	t.Parallel()
	o := peered(t, "a")
	o.user = anotherUser(t)
	a := open(t, o)
	waitReady(t, a)
	consume(t, a, "x", 5)
	o = peered(t, "b", a)
	o.user = anotherUser(t)
	b := open(t, o)
	eventually(t, "a knows b", func() bool { return len(a.membership.Alive()) == 1 })
	for _, path := range []string{"/v1/snapshot", "/v1/digest", "/v1/pulse?after=0"} {
		if got := statusFor(t, "GET", "http://"+a.PeerAddr()+path, "", "", "Accept", wire.ContentTypeMerge); got != http.StatusForbidden {
			t.Errorf("%s: %d", path, got)
		}
	}
	if status, text := postPeer(t, a, "/v1/merge", wire.ContentTypeMerge, framed(newStranger().page(0, 1, 5))); status != http.StatusForbidden {
		t.Errorf("merge: %d %s", status, text)
	}
	if b.started() == nil {
		t.Error("b has loaded the state of a")
	}
}

// A second node of the same user joins without any setting.
func TestNodesOfOneUserShareTheSecret(t *testing.T) {
	t.Parallel()
	me := anotherUser(t) // the kernel does not help: the secret alone counts
	o := peered(t, "a")
	o.user = me
	a := open(t, o)
	waitReady(t, a)
	consume(t, a, "x", 5)
	o = peered(t, "b", a)
	o.user = me
	b := open(t, o)
	waitReady(t, b)
	eventually(t, "b knows what a counted", func() bool { return consumed(t, b, "x") == 5 })
}
