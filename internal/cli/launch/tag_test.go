package launch

import (
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/test/filetree"
)

func TestTagNamesRepositoryAndBranch(t *testing.T) {
	dir := t.TempDir()
	filetree.Write(t, dir, map[string]string{
		"shop/.git/HEAD": "ref: refs/heads/main\n", "fix/.git": "gitdir: ../shop/.git/worktrees/fix\n",
		"shop/.git/worktrees/fix/commondir": "../..\n", "shop/.git/worktrees/fix/HEAD": "0123abcd\n",
	})
	main, linked := gitTag(dir+"/shop/src", nil), gitTag(dir+"/fix", environ.Variables{"GITHUB_HEAD_REF": "fix/cart"})
	if main() != "shop@main" || linked() != "shop@fix/cart" {
		t.Errorf("the tags are %q and %q", main(), linked())
	}
	filetree.Write(t, dir, map[string]string{"shop/.git/HEAD": "ref: refs/heads/" + strings.Repeat("ü", 40)})
	if want := "shop@" + strings.Repeat("ü", 29); main() != want {
		t.Errorf("after a checkout, the tag is %q, want %q", main(), want)
	}
}
