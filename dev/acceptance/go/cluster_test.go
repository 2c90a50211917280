package acceptance

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// No wait is a measurement. This limit only ends a test that will never succeed.
const waitMax = 2 * time.Minute

var (
	storeName = flag.String("store", "remex", "the store: remex or etcd")
	program   = flag.String("program", "", "the program of the store")
	logFolder = flag.String("logs", os.TempDir(), "the folder in which failed tests leave their logs")
)

func isRemex() bool { return *storeName == "remex" }

// A member is a process of the store. Remex gets the command line of etcd.
type member struct {
	name      string
	clientURL string
	// The other members connect to peerURL, which differs from listenPeerURL if a network is in between.
	peerURL       string
	listenPeerURL string
	dataDir       string
	options       []string
	log           *os.File
	// Nil while the member is not running.
	process atomic.Pointer[os.Process]
}

type cluster []*member

// planCluster chooses the addresses and the directories of the members, and kills the members when the test ends.
func planCluster(t *testing.T, size int, options ...string) cluster {
	folder := t.TempDir()
	members := make(cluster, size)
	for number := range members {
		name := fmt.Sprintf("n%d", number)
		log, err := os.Create(filepath.Join(folder, name+".log"))
		require.NoError(t, err)
		m := &member{name: name, dataDir: filepath.Join(folder, name), options: options, log: log}
		m.clientURL = "http://" + freeAddress(t)
		m.listenPeerURL = "http://" + freeAddress(t)
		m.peerURL = m.listenPeerURL
		t.Cleanup(func() { m.remove(t) })
		members[number] = m
	}
	return members
}

// startCluster returns a cluster that serves requests.
func startCluster(t *testing.T, size int, options ...string) cluster {
	members := planCluster(t, size, options...)
	members.start(t)
	return members
}

// start starts the members that are not running, and waits until all serve requests.
func (c cluster) start(t *testing.T) {
	var listed []string
	for _, m := range c {
		listed = append(listed, m.name+"="+m.peerURL)
	}
	for _, m := range c {
		if m.process.Load() == nil {
			m.start(t, strings.Join(listed, ","))
		}
	}
	for _, m := range c {
		m.readRevision(t)
	}
}

func (c cluster) clientURLs() []string {
	var urls []string
	for _, m := range c {
		urls = append(urls, m.clientURL)
	}
	return urls
}

// findLeader needs all members to be running.
func (c cluster) findLeader(t *testing.T) *member {
	var leader *member
	waitFor(t, "a leader", func(ctx context.Context) error {
		for _, m := range c {
			if m.leads(ctx, t) {
				leader = m
				return nil
			}
		}
		return fmt.Errorf("none of %d members leads", len(c))
	})
	return leader
}

func (m *member) start(t *testing.T, initialCluster string) {
	var arguments []string
	if isRemex() {
		arguments = []string{"as", "etcd"}
	}
	arguments = append(arguments,
		"--name="+m.name,
		"--data-dir="+m.dataDir,
		"--listen-client-urls="+m.clientURL,
		"--advertise-client-urls="+m.clientURL,
		"--listen-peer-urls="+m.listenPeerURL,
		"--initial-advertise-peer-urls="+m.peerURL,
		"--initial-cluster="+initialCluster,
	)
	command := exec.Command(*program, append(arguments, m.options...)...)
	command.Stdout = m.log
	command.Stderr = m.log
	require.NoError(t, command.Start(), "-program must name the program of the store")
	m.process.Store(command.Process)
}

func (m *member) kill(t *testing.T) {
	process := m.process.Swap(nil)
	if process == nil {
		return
	}
	require.NoError(t, process.Kill())
	state, err := process.Wait()
	require.NoError(t, err)
	require.False(t, state.Exited(), "%s has exited by itself: %v", m.name, state)
}

// remove ends the member, and keeps its log if the test has failed.
func (m *member) remove(t *testing.T) {
	defer func() {
		require.NoError(t, m.log.Close())
		if t.Failed() {
			text, err := os.ReadFile(m.log.Name())
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(logPath(t, m.name+".log"), text, 0o600))
		}
	}()
	m.kill(t)
}

func (m *member) leads(ctx context.Context, t *testing.T) bool {
	client := connect(t, clientv3.Config{Endpoints: []string{m.clientURL}})
	defer client.Close()
	status, err := client.Status(ctx, m.clientURL)
	return err == nil && status.Leader == status.Header.MemberId
}

// readRevision waits until the member serves a linearizable read.
func (m *member) readRevision(t *testing.T) (revision int64) {
	waitFor(t, "a read from "+m.name, func(ctx context.Context) error {
		// A client pauses for a second after a refused connection.
		probe, err := net.Dial("tcp", strings.TrimPrefix(m.clientURL, "http://"))
		if err != nil {
			return err
		}
		defer probe.Close()
		client := connect(t, clientv3.Config{Endpoints: []string{m.clientURL}})
		defer client.Close()
		response, err := client.Get(ctx, "ready")
		if err == nil {
			revision = response.Header.Revision
		}
		return err
	})
	return revision
}

func connect(t *testing.T, config clientv3.Config) *clientv3.Client {
	config.Logger = zap.NewNop()
	client, err := clientv3.New(config)
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// waitFor repeats an attempt until it succeeds. Each attempt gets a few seconds, because a request can be lost in an election.
func waitFor(t *testing.T, what string, attempt func(context.Context) error) {
	t.Helper()
	for deadline := time.Now().Add(waitMax); ; time.Sleep(50 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		err := attempt(ctx)
		cancel()
		if err == nil {
			return
		}
		require.True(t, time.Now().Before(deadline), "waited %v for %s: %v", waitMax, what, err)
	}
}

// limitedContext ends with the test and all its subtests, or after waitMax.
func limitedContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), waitMax)
	t.Cleanup(cancel)
	return ctx
}

// The kernel gives outgoing connections higher ports, so none takes the port of a stopped member.
const firstPort, portCount = 10000, 20000

var portsTaken atomic.Int32

func freeAddress(t *testing.T) string {
	for range portCount {
		address := fmt.Sprintf("127.0.0.1:%d", firstPort+portsTaken.Add(1)%portCount)
		if listener, err := net.Listen("tcp", address); err == nil {
			require.NoError(t, listener.Close())
			return address
		}
	}
	t.Fatal("all ports are in use")
	return ""
}

// logPath returns the path of a file that a failed test leaves behind.
func logPath(t *testing.T, name string) string {
	return filepath.Join(*logFolder, strings.ReplaceAll(*storeName+"/"+t.Name()+"/"+name, "/", "-"))
}
