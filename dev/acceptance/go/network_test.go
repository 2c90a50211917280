package acceptance

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// With these delays, a follower can know of a commit long before the leader or the other follower does.
var unequalDelays = [...]time.Duration{1, 1, 5, 5, 20, 20}

// A network carries the connections between three members. It delays each direction, and can cut one member off.
type network struct {
	members cluster
	delays  map[direction]time.Duration
	// The bytes from and to this member wait, as they do in TCP while packets get lost.
	isolated atomic.Pointer[member]
}

type direction struct{ from, to *member }

// A packet is what one read has returned.
type packet struct {
	bytes   []byte
	arrival time.Time
}

// attachNetwork gives each member a peer URL that leads through the network. Call it before the first start.
func attachNetwork(t *testing.T, members cluster, random *rand.Rand) *network {
	n := &network{members: members, delays: map[direction]time.Duration{}}
	order := random.Perm(len(unequalDelays))
	for _, to := range members {
		for _, from := range members {
			if from != to {
				delay := unequalDelays[order[len(n.delays)]] * time.Millisecond
				n.delays[direction{from, to}] = delay
				t.Logf("delay from %s to %s: %v", from.name, to.name, delay)
			}
		}
	}
	for _, to := range members {
		listener, err := net.Listen("tcp", freeAddress(t))
		require.NoError(t, err)
		t.Cleanup(func() { listener.Close() })
		to.peerURL = "http://" + listener.Addr().String()
		go n.accept(listener, to)
	}
	t.Cleanup(func() { n.isolated.Store(nil) })
	return n
}

func (n *network) accept(listener net.Listener, to *member) {
	for {
		incoming, err := listener.Accept()
		if err != nil {
			return
		}
		go n.forward(incoming, to)
	}
}

func (n *network) forward(incoming net.Conn, to *member) {
	defer incoming.Close()
	from := n.findDialer(incoming)
	if from == nil {
		// The member was killed after it had connected.
		return
	}
	outgoing, err := net.Dial("tcp", strings.TrimPrefix(to.listenPeerURL, "http://"))
	if err != nil {
		return
	}
	go n.carry(incoming, outgoing, direction{from, to})
	n.carry(outgoing, incoming, direction{to, from})
}

// carry copies one direction of a connection, and closes the target when the source has ended.
func (n *network) carry(source, target net.Conn, way direction) {
	packets := make(chan packet, 1024)
	go func() {
		defer close(packets)
		buffer := make([]byte, 64*1024)
		for {
			length, err := source.Read(buffer)
			if err != nil {
				return
			}
			packets <- packet{append([]byte(nil), buffer[:length]...), time.Now().Add(n.delays[way])}
		}
	}()
	defer target.Close()
	for next := range packets {
		time.Sleep(time.Until(next.arrival))
		for n.isCut(way) {
			time.Sleep(10 * time.Millisecond)
		}
		if _, err := target.Write(next.bytes); err != nil {
			// This ends the reader, and so the loop.
			source.Close()
		}
	}
}

func (n *network) isCut(way direction) bool {
	isolated := n.isolated.Load()
	return isolated == way.from || isolated == way.to
}

// findDialer returns the member that has opened a connection. All members have the same IP address, so this looks for the
// process that owns the socket at the other end.
func (n *network) findDialer(incoming net.Conn) *member {
	// A member keeps its connections for a long time, but the table can miss a socket while others are opened or closed.
	for range 3 {
		socket := findSocket(incoming.RemoteAddr(), incoming.LocalAddr())
		for _, m := range n.members {
			if process := m.process.Load(); process != nil && hasOpened(process, socket) {
				return m
			}
		}
	}
	return nil
}

// findSocket returns the name that a TCP socket has among the open files of its process.
func findSocket(local, remote net.Addr) string {
	hasPort := func(field string, address net.Addr) bool {
		return strings.HasSuffix(field, fmt.Sprintf(":%04X", address.(*net.TCPAddr).Port))
	}
	table, _ := os.ReadFile("/proc/self/net/tcp")
	for line := range strings.Lines(string(table)) {
		// The columns are described in proc_net(5).
		columns := strings.Fields(line)
		if len(columns) > 9 && hasPort(columns[1], local) && hasPort(columns[2], remote) {
			return "socket:[" + columns[9] + "]"
		}
	}
	return ""
}

func hasOpened(process *os.Process, name string) bool {
	links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", process.Pid))
	for _, link := range links {
		if target, err := os.Readlink(link); err == nil && target == name {
			return true
		}
	}
	return false
}
