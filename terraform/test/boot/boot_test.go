// Package boot runs the real scripts of the user data with fakes of the AWS CLI, instance metadata, disks and systemd.
package boot

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

const scripts = "../../modules/user-data/files"

// host is an instance that does not exist.
type host struct {
	t    *testing.T
	dir  string
	env  []string
	code int
	out  string
}

// newHost returns a host that has only its metadata. Every fake records its arguments in calls.
func newHost(t *testing.T, env string) *host {
	t.Helper()
	h := &host{t: t, dir: t.TempDir()}
	lib, err := filepath.Abs(scripts)
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"bin", "devices", "run"} {
		if err := os.Mkdir(filepath.Join(h.dir, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	h.write("aws.env", env)
	h.env = []string{
		"PATH=" + h.path("bin") + ":/usr/bin:/bin", "CALLS=" + h.path("calls"), "STATE=" + h.path("state"),
		"CLAWD_LIB=" + lib, "CLAWD_AWS_ENV=" + h.path("aws.env"), "RUN_DIR=" + h.path("run"),
		"DEVICES=" + h.path("devices"), "PATIENCE=3", "PAUSE=0", "OWNER=" + strconv.Itoa(os.Getuid()), "READERS=" + strconv.Itoa(os.Getgid()),
	}
	h.fake("curl", `
case "$*" in
*api/token*) echo token ;;
*instance-id) echo i-self ;;
*availability-zone) echo eu-central-1b ;;
*placement/region) echo eu-central-1 ;;
*target-lifecycle-state) echo "${TARGET:-InService}" ;;
*/metrics) cat "$METRICS_FILE"
	for a in "$@"; do case $a in @*) cat "${a#@}" >>"$CALLS" ;; esac; done ;;
*) exit 22 ;;
esac`)
	return h
}

func (h *host) path(name string) string { return filepath.Join(h.dir, name) }

func (h *host) write(name, text string) {
	h.t.Helper()
	if err := os.WriteFile(h.path(name), []byte(text), 0o600); err != nil {
		h.t.Fatal(err)
	}
}

func (h *host) read(name string) string {
	h.t.Helper()
	text, err := os.ReadFile(h.path(name))
	if err != nil {
		h.t.Fatal(err)
	}
	return string(text)
}

// fake puts a command on the host's path.
func (h *host) fake(name, body string) {
	h.t.Helper()
	text := "#!/usr/bin/env bash\necho \"" + name + " $*\" >>\"$CALLS\"\n" + body + "\n"
	syscall.ForkLock.RLock() // a child of a parallel test would inherit the descriptor, and keep the file busy
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(h.path("bin/"+name), []byte(text), 0o755); err != nil {
		h.t.Fatal(err)
	}
}

// run runs a script to its end.
func (h *host) run(script string, args ...string) {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", append([]string{filepath.Join(scripts, script)}, args...)...)
	cmd.Env = h.env
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	h.out, h.code = string(out), cmd.ProcessState.ExitCode()
	if cmd.ProcessState == nil {
		h.t.Fatal(err)
	}
}

// calls are the calls of a command, in order.
func (h *host) calls(command string) (lines []string) {
	text, _ := os.ReadFile(h.path("calls"))
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, command) {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines
}

func (h *host) succeeds(script string, args ...string) {
	h.t.Helper()
	h.run(script, args...)
	if h.code != 0 {
		h.t.Fatalf("%s ended with %d:\n%s", script, h.code, h.out)
	}
}

const clusterEnv = "CLUSTER='prod'\nGROUP='prod'\nDATA_DIR='/var/lib/clawd'\n" +
	"LAUNCH_HOOK='ready'\nTERMINATE_HOOK='drained'\nAPI='https://127.0.0.1:8080'\n" +
	"SECRETS='gossip.key=/clawd/prod/gossip-key\nadmin.key=/clawd/prod/admin-key\npeer.crt=/clawd/prod/peers/{slot}/certificate'\n"

// diskHost is in a zone with these volumes, as lines of slot, ID and instance. The group is terminating the instance i-old, which releases
// its volume after it was asked for twice.
func diskHost(t *testing.T, volumes ...string) *host {
	h := newHost(t, clusterEnv)
	h.fake("mountpoint", "exit 1")
	for _, name := range []string{"mkdir", "mount", "mkfs.ext4", "resize2fs"} {
		h.fake(name, "exit 0")
	}
	h.fake("blkid", "echo ext4")
	h.write("state", strings.Join(volumes, "\n")+"\n")
	h.fake("aws", `
case "$*" in
*describe-volumes*) cat "$STATE" ;;
*attach-volume*vol-taken*) sed -i 's/vol-taken None/vol-taken i-fast/' "$STATE"; echo "VolumeInUse" >&2; exit 254 ;;
*describe-auto-scaling-instances*i-old*) echo Terminating:Wait; [ "$(grep -c i-old "$CALLS")" -lt 2 ] || sed -i 's/i-old/None/' "$STATE" ;;
*describe-auto-scaling-instances*) echo InService ;;
esac`)
	h.write("devices/nvme-Amazon_Elastic_Block_Store_volfree", "")
	return h
}

func TestClaimVolumeTakesTheLowestSlotWithoutALastingOwner(t *testing.T) {
	for name, c := range map[string]struct {
		volumes  []string
		slot     string
		attaches int
	}{
		"in any order":         {[]string{"b-10 vol-blank None", "b-2 vol-free None", "b-0 vol-used i-other"}, "b-2", 1},
		"of its predecessor":   {[]string{"b-1 vol-blank None", "b-0 vol-free i-old"}, "b-0", 1},
		"after it lost a race": {[]string{"b-0 vol-taken None", "b-1 vol-free None"}, "b-1", 2},
		"that it already has":  {[]string{"b-0 vol-blank None", "b-1 vol-free i-self"}, "b-1", 0},
	} {
		t.Run(name, func(t *testing.T) {
			h := diskHost(t, c.volumes...)
			h.succeeds("claim-volume")
			device := h.path("devices/nvme-Amazon_Elastic_Block_Store_volfree")
			if got, want := h.calls("mount "), "mount -o noatime,nodev,nosuid,noexec "+device+" /var/lib/clawd"; !slices.Equal(got, []string{want}) {
				t.Errorf("mounted %q, want %q", got, want)
			}
			if got := h.calls("aws ec2 attach-volume"); len(got) != c.attaches || h.read("run/slot") != c.slot+"\n" {
				t.Errorf("has slot %q after %q, want %s", h.read("run/slot"), got, c.slot)
			}
			if len(h.calls("mkfs")) != 0 || len(h.calls("resize2fs "+device)) != 1 {
				t.Errorf("want the file system extended and not formatted:\n%s", h.read("calls"))
			}
			if asked := h.calls("aws ec2 describe-volumes"); !strings.Contains(asked[0], "Name=tag:clawd-cluster,Values=prod") ||
				!strings.Contains(asked[0], "Name=availability-zone,Values=eu-central-1b") {
				t.Errorf("asked for volumes of others: %q", asked[0])
			}
		})
	}
}

func TestClaimVolumeIsDoneWhenMounted(t *testing.T) {
	h := diskHost(t)
	h.fake("mountpoint", "exit 0")
	h.succeeds("claim-volume")
	if got := h.calls("aws"); len(got) != 0 {
		t.Errorf("asked AWS for nothing: %q", got)
	}
}

func TestClaimVolumeGivesUpWithoutAFreeOne(t *testing.T) {
	h := diskHost(t, "b-0 vol-used i-other")
	h.run("claim-volume")
	if h.code == 0 || !strings.Contains(h.out, "no free volume of prod in eu-central-1b") {
		t.Errorf("ended with %d:\n%s", h.code, h.out)
	}
	if got := h.calls("mount "); len(got) != 0 {
		t.Errorf("mounted %q", got)
	}
}

func TestMountVolumeFormatsWhatIsBlank(t *testing.T) {
	h := diskHost(t)
	h.fake("blkid", "exit 2")
	h.succeeds("mount-volume", "vol-free", "/var/lib/clawd")
	if got := h.calls("mkfs.ext4"); len(got) != 1 {
		t.Errorf("formatted %d times", len(got))
	}
}

func TestMountVolumeLeavesAloneWhatItCannotRead(t *testing.T) {
	h := diskHost(t)
	h.fake("blkid", "exit 8")
	h.run("mount-volume", "vol-free", "/var/lib/clawd")
	if h.code == 0 || len(h.calls("mkfs")) != 0 || len(h.calls("mount ")) != 0 {
		t.Errorf("ended with %d after %q %q", h.code, h.calls("mkfs"), h.calls("mount "))
	}
}

func TestMountVolumeWaitsForTheDevice(t *testing.T) {
	h := diskHost(t)
	h.run("mount-volume", "vol-gone", "/var/lib/clawd")
	if h.code == 0 || !strings.Contains(h.out, "did not appear") {
		t.Errorf("ended with %d:\n%s", h.code, h.out)
	}
}

// secrets is a parameter store of one generation of secrets.
const secrets = `case "$*" in
*/gossip-key*) echo key ;;
*/admin-key*) echo ock_1 ;;
*/peers/eu-central-1b-0/certificate*) echo cert ;;
*) exit 254 ;;
esac`

func TestFetchSecretsWritesEachForTheServiceAlone(t *testing.T) {
	h := newHost(t, clusterEnv)
	h.write("run/slot", "eu-central-1b-0\n")
	h.fake("aws", secrets)
	h.succeeds("fetch-secrets")
	for file, want := range map[string]string{"run/gossip.key": "key\n", "run/admin.key": "ock_1\n", "run/peer.crt": "cert\n"} {
		if got := h.read(file); got != want {
			t.Errorf("%s is %q, want %q", file, got, want)
		}
		if info, err := os.Stat(h.path(file)); err != nil || info.Mode().Perm() != 0o640 {
			t.Errorf("%s: %v, %v", file, info.Mode(), err)
		}
	}
}

func TestFetchSecretsLeavesAloneWhatHasNotChanged(t *testing.T) {
	h := newHost(t, clusterEnv)
	h.write("run/slot", "eu-central-1b-0\n")
	h.fake("aws", secrets)
	h.succeeds("fetch-secrets")
	before, err := os.Stat(h.path("run/gossip.key"))
	if err != nil {
		t.Fatal(err)
	}
	h.fake("aws", strings.Replace(secrets, "ock_1", "ock_2", 1))
	h.succeeds("fetch-secrets")
	if after, err := os.Stat(h.path("run/gossip.key")); err != nil || !os.SameFile(before, after) {
		t.Errorf("wrote a secret anew that has not changed: %v", err)
	}
	if got := h.read("run/admin.key"); got != "ock_2\n" {
		t.Errorf("after the rotation the key is %q", got)
	}
}

// A certificate must not be paired with the key of another, so one unreadable secret blocks all.
func TestFetchSecretsTakesAllOrNone(t *testing.T) {
	h := newHost(t, clusterEnv)
	h.write("run/slot", "eu-central-1b-0\n")
	h.write("run/gossip.key", "old\n")
	h.fake("aws", strings.Replace(secrets, "*/peers/eu-central-1b-0/", "*/nowhere/", 1))
	h.run("fetch-secrets")
	if h.code == 0 || h.read("run/gossip.key") != "old\n" {
		t.Errorf("ended with %d and %q", h.code, h.read("run/gossip.key"))
	}
}

func TestFetchSecretsWantsTheSlotOfItsVolume(t *testing.T) {
	h := newHost(t, clusterEnv)
	h.write("run/slot", "None\n")
	h.fake("aws", secrets)
	h.run("fetch-secrets")
	if h.code == 0 || !strings.Contains(h.out, "no tag clawd-slot") {
		t.Errorf("ended with %d:\n%s", h.code, h.out)
	}
}

// The Auto Scaling guide gives this order: the metadata says Terminated, the load balancer drains the instance in the state Terminating,
// and only in the state Terminating:Wait can the hook be completed.
func TestLifecycleServesUntilTheLoadBalancerHasDrained(t *testing.T) {
	h := newHost(t, clusterEnv)
	h.env = append(h.env, "TARGET=Terminated", "PATIENCE=10")
	h.fake("aws", `case "$*" in
*describe-auto-scaling-instances*) case $(grep -c describe-auto "$CALLS") in
	1) echo Throttling >&2; exit 254 ;;
	2 | 3) echo Terminating ;;
	*) touch "$STATE.waiting"; echo Terminating:Wait ;; esac ;;
*"hook-name drained"*) [ -e "$STATE.waiting" ] && [ "$(grep -c "hook-name drained" "$CALLS")" -gt 1 ] && echo completed >>"$CALLS" ;;
esac`)
	h.fake("systemctl", `[ -e "$STATE.waiting" ] || echo "stopped early" >>"$CALLS"`)
	h.fake("umount", "exit 0")
	h.succeeds("lifecycle")
	text := h.read("calls")
	stop, gone := strings.Index(text, "systemctl stop clawd.service"), strings.Index(text, "completed")
	if stop < 0 || gone < stop || strings.Contains(text, "stopped early") {
		t.Errorf("want the drain, the stop and the completion in this order:\n%s", text)
	}
	if strings.Contains(text, "--lifecycle-hook-name ready") {
		t.Errorf("called a leaving node ready:\n%s", text)
	}
}

func TestLifecycleSaysReadyWhenTheNodeIs(t *testing.T) {
	h := newHost(t, clusterEnv)
	// Not ready at first; once it has been reported, the group takes it away.
	h.fake("curl", `case "$*" in */api/token*) echo token ;; *region) echo r ;; *instance-id) echo i-self ;;
*target-lifecycle-state) if [ -e "$STATE.reported" ]; then echo Terminated; else echo InService; fi ;;
https://127.0.0.1:8080/readyz|*" https://127.0.0.1:8080/readyz") [ -e "$STATE" ] || { touch "$STATE"; exit 22; } ;; esac`)
	h.fake("aws", `case "$*" in *"hook-name ready --"*) touch "$STATE.reported" ;; *describe-auto*) echo Terminating:Wait ;; esac`)
	h.fake("systemctl", "exit 0")
	h.fake("umount", "exit 0")
	h.succeeds("lifecycle")
	got := h.calls("aws autoscaling complete")
	if len(got) != 2 || !strings.Contains(got[0], "--lifecycle-hook-name ready --lifecycle-action-result CONTINUE") {
		t.Errorf("answered %q", got)
	}
	if got := h.calls("aws autoscaling record-lifecycle-action-heartbeat"); len(got) != 1 {
		t.Errorf("while the node caught up, the hook was extended by %q", got)
	}
}

func TestPublishLoadSendsTheRate(t *testing.T) {
	h := newHost(t, clusterEnv)
	h.write("metrics", "# TYPE clawd_http_requests_total counter\n"+
		"clawd_http_requests_total{code=\"200\"} 1000\nclawd_http_requests_total{code=\"429\"} 200\nclawd_http_requests_in_flight 3\n")
	h.write("run/requests", "100 0\n")
	h.write("run/admin.key", "# of the cluster\nock_1\n")
	h.env = append(h.env, "METRICS_FILE="+h.path("metrics"), "NOW=160")
	h.fake("aws", "exit 0")
	h.succeeds("publish-load")
	if got := h.calls("aws"); len(got) != 1 || !strings.Contains(got[0], "--value 20.000 --dimensions AutoScalingGroupName=prod") {
		t.Errorf("published %q", got)
	}
	sent := strings.Contains(h.read("calls"), "Authorization: Bearer ock_1\n")
	if got := h.calls("curl"); !sent || strings.Contains(got[len(got)-1], "ock_1") {
		t.Errorf("asked with %q: the key must be sent, and seen by no other process", got)
	}
	h.env = append(h.env, "NOW=220")
	h.write("metrics", "clawd_http_requests_total{code=\"200\"} 7\n") // restarted
	h.succeeds("publish-load")
	if got := h.calls("aws"); len(got) != 1 {
		t.Errorf("published a rate across a restart: %q", got)
	}
}

func TestInstallPackageRefusesAnotherSum(t *testing.T) {
	h := newHost(t, clusterEnv)
	h.fake("curl", `while [ $# -gt 0 ]; do [ "$1" = -o ] && printf package >"$2"; shift; done`)
	h.fake("rpm", "exit 0")
	h.run("install-package", "https://x/clawd.rpm", strings.Repeat("0", 64))
	if h.code == 0 || len(h.calls("rpm")) != 0 {
		t.Errorf("installed a package of unknown sum: %d %s", h.code, h.out)
	}
	h.succeeds("install-package", "https://x/clawd.rpm", sumOfPackage)
	if len(h.calls("rpm")) != 1 {
		t.Errorf("did not install: %s", h.out)
	}
}

func TestInstallPackageRepeatsEachStep(t *testing.T) {
	h := newHost(t, clusterEnv)
	h.fake("aws", `[ "$(grep -c '^aws' "$CALLS")" -gt 1 ] && printf package >"${!#}"`)
	h.fake("rpm", `[ "$(grep -c '^rpm' "$CALLS")" -gt 2 ]`)
	h.succeeds("install-package", "s3://x/clawd.rpm", sumOfPackage)
	h.fake("rpm", "exit 1")
	h.run("install-package", "s3://x/clawd.rpm", sumOfPackage)
	if h.code == 0 {
		t.Error("a package that never installs is no error")
	}
}

// sumOfPackage is the SHA-256 of "package".
const sumOfPackage = "bc4a71180870f7945155fbb02f4b0a2e3faa2a62d6d31b7039013055ed19869a"
