package runstate

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cli/launch/proc"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/node"
)

// The files in the directory of a State.
const (
	usersFile = "users.lock" // Each user has a shared lock. The node stops when it gets the exclusive one.
	nodeFile  = "node.lock"  // The node has the exclusive lock, and writes its address here.
	setupFile = "setup.lock" // The lock orders changes of the key and of policies.
	keyFile   = "admin.key"
	logFile   = "node.log"
	dataDir   = "data"
	runsDir   = "runs" // See journal.
	// snapshotFile has the limits of all agents while no node runs. See writeSnapshot.
	snapshotFile = "snapshot.json"
)

const (
	pollInterval = 2 * time.Millisecond
	// nodeTimeout limits the wait for the node to start or to stop.
	nodeTimeout = 30 * time.Second
	// AnyPort is the address of all listeners of a run and of its node.
	AnyPort = "127.0.0.1:0"
)

// Dir returns the directory in which the runs of this user keep their budgets and usage.
func Dir() (string, error) {
	if dir := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "clawd", "run"), nil
	}
	home, err := os.UserHomeDir()
	if err != nil || !filepath.IsAbs(home) {
		return "", errors.New("the budget has no place on disk: set HOME or XDG_STATE_HOME to an absolute path")
	}
	return filepath.Join(home, ".local", "state", "clawd", "run"), nil
}

// Node is a way to the node that has the budgets of an agent.
type Node struct {
	Client *client.Client
	// URL, APIKey and Transport are those of Client. The keeper needs them to pass on the questions of the program.
	URL, APIKey string
	Transport   http.RoundTripper
}

// These suffixes name the directories beside the directory of a State, which a run with a cluster
// does not create.
const (
	LogsSuffix  = "-logs"
	PlansSuffix = "-plans"
	ShimsSuffix = "-shims"
	termsSuffix = "-terms"
)

// Beside returns the directory with a suffix, or "" if the user has no home.
func Beside(suffix string) string {
	dir, err := Dir()
	if err != nil {
		return ""
	}
	return dir + suffix
}

// Shelf returns the place of the plans of the user's agents.
func Shelf() terms.Shelf { return terms.Shelf(Beside(termsSuffix)) }

// State is a use of the node that the runs of one user share.
//
// Only one process can open a store, and any run may end, be killed or be suspended first. The node is therefore a process
// of its own, outside of the terminal's session. A user that finds no node starts one, also after a crash, and the node
// stops when its last user has left. The kernel releases the locks of a killed process, so none is ever stale.
type State struct {
	// Node calls the node as its administrator.
	Node
	// Spare starts the node if an upgrade has removed the program of its command.
	Spare string

	dir       string
	command   []string
	users     *os.File
	transport *http.Transport
}

// Open creates the directory if necessary, and returns when its node runs. command starts a process that calls
// Serve with the argument that Open appends.
func Open(ctx context.Context, dir string, command []string) (*State, error) {
	s := &State{dir: dir, command: command}
	err := os.MkdirAll(filepath.Join(dir, runsDir), 0o700)
	if err == nil {
		s.users, err = s.lock(usersFile, shared)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot store the budget: %w: set XDG_STATE_HOME to a directory that you can write", err)
	}
	s.transport = &http.Transport{DialContext: s.dial, MaxIdleConnsPerHost: 64}
	key, err := s.adminKey()
	if err == nil {
		_, err = s.address(ctx)
	}
	if err == nil {
		// The URL has no port, because dial finds the current one.
		s.Node = Node{URL: "http://localhost", APIKey: key, Transport: s.transport}
		s.Client, err = client.New(s.URL, client.Options{APIKey: key, HTTPClient: &http.Client{Transport: s.transport}})
	}
	if err != nil {
		return nil, errors.Join(err, s.users.Close())
	}
	return s, nil
}

// lock opens a file of the state and waits for its lock, which Close of the file releases.
func (s *State) lock(name string, kind lockKind) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(s.dir, name), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := flock(f, kind); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// canLock reports whether a lock of a file is available now.
func (s *State) canLock(name string, kind lockKind) bool {
	f, err := s.lock(name, kind|nonBlocking)
	return err == nil && f.Close() == nil
}

// Exclusively calls do while no other process sets something up.
func (s *State) Exclusively(do func() error) error {
	f, err := s.lock(setupFile, exclusive)
	if err != nil {
		return err
	}
	return errors.Join(do(), f.Close())
}

// adminKey returns the key of the node, which keeps other users of the machine and the programs away from its API.
func (s *State) adminKey() (key string, err error) {
	path := filepath.Join(s.dir, keyFile)
	err = s.Exclusively(func() error {
		text, _ := os.ReadFile(path) // A key that is missing or damaged is replaced.
		secret, err := access.ParseSecret(string(text))
		if err != nil {
			if secret, err = access.NewSecret(rand.Reader); err == nil {
				err = os.WriteFile(path, []byte(secret.Reveal()), 0o600)
			}
		}
		key = secret.Reveal()
		return err
	})
	return key, err
}

func (s *State) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	addr, err := s.address(ctx)
	if err != nil {
		return nil, err
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// address returns where the node listens. It starts the node if none runs.
func (s *State) address(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	for ctx.Err() == nil {
		lock, err := s.lock(nodeFile, exclusive|nonBlocking)
		if err == nil {
			err = errors.Join(s.startNode(lock), lock.Close())
		}
		if err != nil && !errors.Is(err, errLocked) {
			return "", err
		}
		text, err := os.ReadFile(filepath.Join(s.dir, nodeFile))
		if addr, complete := strings.CutSuffix(string(text), "\n"); complete || err != nil {
			return addr, err
		}
		task.Sleep(ctx, pollInterval)
	}
	return "", fmt.Errorf("the node in %s does not start: see its %s: %w", s.dir, logFile, ctx.Err())
}

// startNode passes the lock to a new node, and returns when that is ready.
func (s *State) startNode(lock *os.File) error {
	if err := lock.Truncate(0); err != nil {
		return err
	}
	cmd := exec.Command(s.command[0], append(s.command[1:len(s.command):len(s.command)], s.dir)...)
	if _, err := os.Stat(cmd.Path); err != nil && s.Spare != "" {
		cmd.Path = s.Spare
	}
	// The node outlives this run, so it gets none of its secrets, streams and directories.
	cmd.Env, cmd.Dir = []string{}, "/"
	if err := passLock(cmd, lock); err != nil {
		return err
	}
	report, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("cannot start the node in %s: %w", s.dir, err)
	}
	text, err := io.ReadAll(report)
	go func() { _ = cmd.Wait() }() // This only removes the zombie. It ends with the node or with this process.
	if err == nil && string(text) != readyReport {
		err = fmt.Errorf("the node in %s does not start (see its %s): %s", s.dir, logFile, text)
	}
	return err
}

// Close ends this use of the node. The last user waits until the node has stopped, so that it leaves no process behind.
func (s *State) Close(ctx context.Context) error {
	s.transport.CloseIdleConnections()
	err := s.users.Close()
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	for ctx.Err() == nil && !s.canLock(nodeFile, exclusive) && !s.hasUsers() {
		task.Sleep(ctx, pollInterval)
	}
	return err
}

// hasUsers reports whether somebody has a shared lock of usersFile.
func (s *State) hasUsers() bool {
	return s.canLock(usersFile, shared) && !s.canLock(usersFile, exclusive) && s.canLock(usersFile, shared)
}

// readyReport is what a node that has started writes to its standard output, instead of an error.
const readyReport = "ready"

// Serve runs the node of a State until its last user has left. Only the process that Open starts may call it, and
// it must exit afterwards: that releases its locks.
func Serve(ctx context.Context, dir, version string) error {
	runtime.GOMAXPROCS(1) // With more processors, each timer wakes several threads.
	s := &State{dir: dir}
	lock, err := s.receiveLock(ctx)
	if errors.Is(err, errLocked) {
		fmt.Fprint(os.Stdout, readyReport) // The run finds the other node.
		return nil
	}
	var n *node.Node
	if err == nil {
		_ = os.Remove(filepath.Join(dir, snapshotFile)) // There may be none.
		n, err = s.openNode(ctx, version)
	}
	if err != nil {
		fmt.Fprint(os.Stdout, err)
		return err
	}
	_, err = lock.WriteAt([]byte(n.HTTPAddr()+"\n"), 0)
	proc.IgnoreBrokenPipes() // The run that waits for the report may have been killed.
	fmt.Fprint(os.Stdout, readyReport)
	if err = errors.Join(err, os.Stdout.Close()); err == nil {
		unused := make(chan error, 1)
		go func() { // The exit of the process ends the wait if the node fails first.
			var err error
			s.users, err = s.lock(usersFile, exclusive) // New users wait from now on, and then start a new node.
			unused <- err
		}()
		select {
		case err = <-unused:
			defer s.users.Close()                  //nolint:errcheck // The file has no content.
			_ = s.writeSnapshot(ctx, n.HTTPAddr()) // Without it, a reader starts the node.
		case <-n.Done():
		}
	}
	return errors.Join(err, lock.Truncate(0), n.Close(context.WithoutCancel(ctx)), lock.Close())
}

func (s *State) openNode(ctx context.Context, version string) (*node.Node, error) {
	key, err := os.ReadFile(filepath.Join(s.dir, keyFile))
	if err != nil {
		return nil, err
	}
	log, err := os.OpenFile(filepath.Join(s.dir, logFile), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	// This node never has peers, so a directory that was moved or restored keeps the rights to its strict limits.
	data := filepath.Join(s.dir, dataDir)
	if err := errors.Join(os.MkdirAll(data, 0o700), os.WriteFile(filepath.Join(data, "origin.confirmed"), nil, 0o600)); err != nil {
		return nil, err
	}
	gossipKey, peerSecret := sha256.Sum256(append([]byte("gossip "), key...)), sha256.Sum256(append([]byte("peer "), key...))
	n, err := node.Open(ctx, node.Options{
		Name: "run", DataDir: data, HTTPAddr: AnyPort, PeerAddr: AnyPort, GossipAddr: AnyPort, NoConsole: true, Version: version,
		AdminKeyFile: filepath.Join(s.dir, keyFile), GossipKey: gossipKey[:], PeerSecret: peerSecret[:], SmallStore: true, Solitary: true,
		// Holds and settlements ask for their own flush, so the timers only wake an idle laptop.
		FlushInterval: 5 * time.Second, GossipProbeInterval: 30 * time.Second,
		Logger: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err != nil {
		return nil, withRemedy(err)
	}
	select {
	case <-n.Ready():
		return n, nil
	case <-n.Done():
		return nil, withRemedy(errors.Join(errors.New("the node has stopped"), n.Close(ctx)))
	}
}

// withRemedy replaces the remedies for a damaged store, because the node of a run has no peer and no backup.
func withRemedy(err error) error {
	damage, ok := errors.AsType[*node.DamageError](err)
	if !ok {
		return err
	}
	damage.Remedy = fmt.Sprintf("to go on, remove the directory %s: the recorded usage is then lost, and all budgets begin again with nothing spent",
		filepath.Dir(damage.Dir))
	return damage
}
