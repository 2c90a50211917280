package acceptance

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
	"golang.org/x/time/rate"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed of TestRobustness")
	runs      = flag.Uint64("runs", 2, "the number of seeds of TestRobustness")
)

// Each step of a run waits for this many writes, so a slow machine tests the same situations as a fast one.
const writesPerStep = 20

// Consecutive seeds take these in turn.
var traffics = []traffic.Traffic{
	traffic.EtcdPutDeleteLease, traffic.Kubernetes, traffic.EtcdPut, traffic.KubernetesCreateDelete,
}

// A history is the input of etcd's checker.
type history struct {
	config    validate.Config
	reports   []report.ClientReport
	persisted []model.EtcdRequest
}

// TestRobustness lets the checker of etcd judge what its clients record while members are killed, paused and cut off.
// A seed determines the traffic, the delays and the order of the faults, but not the requests or their timing.
func TestRobustness(t *testing.T) {
	// On a busy machine, most requests would miss the default of 200 ms. Each write without a response slows the checker.
	traffic.RequestTimeout = 2 * time.Second
	for seed := *firstSeed; seed < *firstSeed+*runs; seed++ {
		t.Run(fmt.Sprintf("seed-%d", seed), func(t *testing.T) {
			recorded := record(t, seed)
			recorded.requireValid(t)
			t.Run("planted-stale-read", func(t *testing.T) {
				result := recorded.withStaleRead(t).judge(zap.NewNop())
				require.Equal(t, validate.Failure, result.Linearization.Status)
			})
			t.Run("planted-lost-event", func(t *testing.T) {
				result := recorded.withLostEvent(t).judge(zap.NewNop())
				require.Equal(t, validate.Failure, result.Watch.Status)
			})
		})
	}
}

func (h history) judge(log *zap.Logger) validate.RobustnessResult {
	return validate.ValidateAndReturnVisualize(log, h.config, h.reports, h.persisted, waitMax)
}

func (h history) requireValid(t *testing.T) {
	log := zaptest.NewLogger(t)
	result := h.judge(log)
	if result.Error() != nil {
		// The checker has no other way to save the reports of its clients.
		saved, err := report.NewTestReport(log, logPath(t, "history"), nil, nil)
		require.NoError(t, err)
		saved.SetClientReports(h.reports)
		require.NoError(t, saved.SaveEtcdData())
	}
	require.NoError(t, result.Error())
	// The checker reports no error for a check that it has skipped.
	for _, part := range []validate.Result{result.Linearization.Result, result.Watch, result.Serializable} {
		require.Equal(t, validate.Success, part.Status)
	}
}

// record runs the clients of etcd's checker through all faults.
func record(t *testing.T, seed uint64) history {
	random := rand.New(rand.NewPCG(seed, 0))
	members := planCluster(t, 3, "--watch-progress-notify-interval=100ms")
	links := attachNetwork(t, members, random)
	members.start(t)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	clients := client.NewSet(identity.NewIDProvider(), time.Now())
	defer clients.Close()
	require.NoError(t, traffic.CheckEmptyDatabaseAtStart(ctx, zap.NewNop(), members.clientURLs(), clients))
	finishWatches := watchMembers(ctx, t, members, clients)
	chosen := traffics[seed%uint64(len(traffics))]
	finishTraffic := startTraffic(ctx, t, chosen, members, clients)

	waitForWrites(t, members[0])
	for _, position := range random.Perm(len(faults)) {
		t.Log(faults[position].name)
		faults[position].inject(t, links, random)
	}
	finishTraffic()
	lastRevision := writeLastKey(t, members, clients)
	finishWatches(lastRevision)

	reports := clients.Reports()
	config := validate.Config{ExpectRevisionUnique: chosen.ExpectUniqueRevision()}
	return history{config, reports, listPersistedRequests(t, members, reports)}
}

// watchMembers watches all keys on each member. The returned function waits until each watch has reached a revision.
func watchMembers(ctx context.Context, t *testing.T, members cluster, clients *client.ClientSet) func(int64) {
	lastRevision := make(chan int64, 1)
	ended := make(chan error, 1)
	go func() {
		ended <- client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg: zap.NewNop(), Endpoints: members.clientURLs(), MaxRevisionChan: lastRevision, ClientSet: clients,
		})
	}()
	return func(revision int64) {
		lastRevision <- revision
		select {
		case err := <-ended:
			require.NoError(t, err)
		case <-time.After(waitMax):
			t.Fatalf("a watch has not reached the revision %d", revision)
		}
	}
}

// startTraffic starts clients that read, write, watch and compact. The returned function ends them.
func startTraffic(
	ctx context.Context, t *testing.T, chosen traffic.Traffic, members cluster, clients *client.ClientSet,
) func() {
	var running sync.WaitGroup
	finish := make(chan struct{})
	urls := members.clientURLs()
	profile := traffic.KeyValueMedium
	limiter := rate.NewLimiter(rate.Limit(profile.MaximalQPS), 1)
	keys := traffic.NewKeyStore(10, "key")
	objects := traffic.NewKubernetesStorage()
	require.NoError(t, traffic.SimulateKeyValueTraffic(ctx, &running, &profile, urls, clients, chosen,
		traffic.RunTrafficLoopParam{
			QPSLimiter:                         limiter,
			IDs:                                clients.IdentityProvider(),
			LeaseIDStorage:                     identity.NewLeaseIDStorage(),
			NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(profile.MaxNonUniqueRequestConcurrency),
			KeyStore:                           keys,
			Storage:                            objects,
			Finish:                             finish,
		}))
	require.NoError(t, traffic.SimulateWatchTraffic(ctx, &running, &traffic.WatchDefault, urls, clients, chosen,
		traffic.RunWatchLoopParam{
			Config: traffic.WatchDefault, QPSLimiter: limiter, KeyStore: keys, Storage: objects, Finish: finish, Logger: zap.NewNop(),
		}))
	// The compaction of the other traffic takes its revision from `Status`, and panics if a restarted member reports an older one.
	require.NoError(t, traffic.SimulateCompactionTraffic(ctx, &running, &traffic.CompactionDefault, urls, clients,
		traffic.Kubernetes, traffic.RunCompactLoopParam{Period: 500 * time.Millisecond, Finish: finish}))
	return func() {
		close(finish)
		running.Wait()
	}
}

// writeLastKey returns the last revision of the run. The checker needs an acknowledged write after all others.
func writeLastKey(t *testing.T, members cluster, clients *client.ClientSet) (revision int64) {
	writer, err := clients.NewClient(members.clientURLs())
	require.NoError(t, err)
	waitFor(t, "the last write", func(ctx context.Context) error {
		response, err := writer.Put(ctx, "last", fmt.Sprint(clients.IdentityProvider().NewRequestID()))
		if err == nil {
			revision = response.Header.Revision
		}
		return err
	})
	return revision
}

func waitForWrites(t *testing.T, witness *member) {
	wanted := witness.readRevision(t) + writesPerStep
	waitFor(t, "further writes", func(context.Context) error {
		if revision := witness.readRevision(t); revision < wanted {
			return fmt.Errorf("%s has the revision %d instead of %d", witness.name, revision, wanted)
		}
		return nil
	})
}

type fault struct {
	name string
	// begin harms a member, and returns the function that ends the harm.
	begin        func(*testing.T, *network, *member) func()
	hitsFollower bool
}

var faults = []fault{
	{"kill the leader", kill, false},
	{"kill a follower", kill, true},
	{"pause the leader", pause, false},
	{"pause a follower", pause, true},
	{"cut the leader off", isolate, false},
	{"cut a follower off", isolate, true},
	{"kill all members", killAll, false},
}

// inject lets the fault last until the other members have served the clients.
func (f fault) inject(t *testing.T, links *network, random *rand.Rand) {
	members := links.members
	position := slices.Index(members, members.findLeader(t))
	if f.hitsFollower {
		position += 1 + random.IntN(len(members)-1)
	}
	victim := members[position%len(members)]
	end := f.begin(t, links, victim)
	waitForWrites(t, members[(position+1)%len(members)])
	end()
	waitForWrites(t, victim)
}

func kill(t *testing.T, links *network, victim *member) func() {
	victim.kill(t)
	return func() { links.members.start(t) }
}

func killAll(t *testing.T, links *network, _ *member) func() {
	for _, m := range links.members {
		m.kill(t)
	}
	links.members.start(t)
	return func() {}
}

func pause(t *testing.T, _ *network, victim *member) func() {
	process := victim.process.Load()
	require.NoError(t, process.Signal(syscall.SIGSTOP))
	return func() { require.NoError(t, process.Signal(syscall.SIGCONT)) }
}

func isolate(_ *testing.T, links *network, victim *member) func() {
	links.isolated.Store(victim)
	return func() { links.isolated.Store(nil) }
}
