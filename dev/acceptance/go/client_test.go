package acceptance

import (
	"context"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/client/v3/leasing"
	"go.etcd.io/etcd/client/v3/namespace"
	"golang.org/x/sync/errgroup"
)

// Both users may read and write the keys below this prefix. Each of them also has the prefix `NAME/` to itself.
const sharedPrefix = "shared/"

// TestClientPackages uses the packages of etcd's client as two users without the role root, on two members.
func TestClientPackages(t *testing.T) {
	members := startCluster(t, 3, "--bcrypt-cost=4")
	enableUsers(t, members, "ada", "bob")
	tests := map[string]func(context.Context, *testing.T, *clientv3.Client, *clientv3.Client){
		"concurrency-mutex":    checkMutex,
		"concurrency-election": checkElection,
		"concurrency-stm":      checkTransactionalMemory,
		"leasing":              checkLeasing,
		"namespace":            checkNamespace,
	}
	for name, check := range tests {
		t.Run(name, func(t *testing.T) {
			check(limitedContext(t), t, logIn(t, members[0], "ada"), logIn(t, members[1], "bob"))
		})
	}
}

func enableUsers(t *testing.T, members cluster, names ...string) {
	ctx := limitedContext(t)
	admin := connect(t, clientv3.Config{Endpoints: members.clientURLs()[:1]})
	succeed := func(_ any, err error) { require.NoError(t, err) }
	for _, name := range append(names, "root") {
		succeed(admin.UserAdd(ctx, name, "password"))
		succeed(admin.RoleAdd(ctx, name))
		succeed(admin.UserGrantRole(ctx, name, name))
	}
	for _, name := range names {
		for _, prefix := range []string{sharedPrefix, name + "/"} {
			end := clientv3.GetPrefixRangeEnd(prefix)
			succeed(admin.RoleGrantPermission(ctx, name, prefix, end, clientv3.PermissionType(clientv3.PermReadWrite)))
		}
	}
	succeed(admin.AuthEnable(ctx))
}

func logIn(t *testing.T, m *member, name string) *clientv3.Client {
	return connect(t, clientv3.Config{Endpoints: []string{m.clientURL}, Username: name, Password: "password"})
}

func openSession(t *testing.T, client *clientv3.Client) *concurrency.Session {
	session, err := concurrency.NewSession(client)
	require.NoError(t, err)
	return session
}

// requireValue expects an empty string for a missing key.
func requireValue(ctx context.Context, t *testing.T, kv clientv3.KV, key, expected string) {
	t.Helper()
	response, err := kv.Get(ctx, key)
	require.NoError(t, err)
	actual := ""
	for _, stored := range response.Kvs {
		actual = string(stored.Value)
	}
	require.Equal(t, expected, actual)
}

func checkMutex(ctx context.Context, t *testing.T, ada, bob *clientv3.Client) {
	adasSession := openSession(t, ada)
	adas := concurrency.NewMutex(adasSession, sharedPrefix+"lock")
	bobs := concurrency.NewMutex(openSession(t, bob), sharedPrefix+"lock")
	require.NoError(t, bobs.Lock(ctx))
	require.ErrorIs(t, adas.TryLock(ctx), concurrency.ErrLocked)
	require.NoError(t, bobs.Unlock(ctx))
	require.NoError(t, adas.Lock(ctx))

	// The end of a session passes its lock on, after which its writes under the lock fail.
	var waiter errgroup.Group
	waiter.Go(func() error { return bobs.Lock(ctx) })
	require.NoError(t, adasSession.Close())
	require.NoError(t, waiter.Wait())
	late, err := ada.Txn(ctx).If(adas.IsOwner()).Then(clientv3.OpPut(sharedPrefix+"guarded", "late")).Commit()
	require.NoError(t, err)
	require.False(t, late.Succeeded)
}

func checkElection(ctx context.Context, t *testing.T, ada, bob *clientv3.Client) {
	adas := concurrency.NewElection(openSession(t, ada), sharedPrefix+"election")
	bobs := concurrency.NewElection(openSession(t, bob), sharedPrefix+"election")
	require.NoError(t, adas.Campaign(ctx, "ada"))
	leaders := bobs.Observe(ctx)
	requireLeader := func(expected string) {
		leader := <-leaders
		require.NotNil(t, leader, "the observation has ended")
		require.Equal(t, expected, string(leader.Kvs[0].Value))
	}
	requireLeader("ada")
	var candidate errgroup.Group
	candidate.Go(func() error { return bobs.Campaign(ctx, "bob") })
	require.NoError(t, adas.Proclaim(ctx, "still ada"))
	requireLeader("still ada")
	require.NoError(t, adas.Resign(ctx))
	require.NoError(t, candidate.Wait())
	requireLeader("bob")
}

func checkTransactionalMemory(ctx context.Context, t *testing.T, ada, bob *clientv3.Client) {
	const key, rounds = sharedPrefix + "counter", 20
	increment := func(memory concurrency.STM) error {
		// A missing key counts as 0.
		number, _ := strconv.Atoi(memory.Get(key))
		memory.Put(key, strconv.Itoa(number+1))
		return nil
	}
	var writers errgroup.Group
	for _, client := range []*clientv3.Client{ada, bob} {
		for range rounds {
			writers.Go(func() error {
				_, err := concurrency.NewSTM(client, increment, concurrency.WithAbortContext(ctx))
				return err
			})
		}
	}
	require.NoError(t, writers.Wait())
	requireValue(ctx, t, ada, key, strconv.Itoa(2*rounds))
}

// checkLeasing lets one user cache a key, which each kind of write by the other user must then revoke.
func checkLeasing(ctx context.Context, t *testing.T, ada, bob *clientv3.Client) {
	withCache := func(client *clientv3.Client) clientv3.KV {
		kv, closeCache, err := leasing.NewKV(client, sharedPrefix+"leasing/")
		require.NoError(t, err)
		t.Cleanup(closeCache)
		return kv
	}
	const key = sharedPrefix + "cached/key"
	writes := []struct {
		operation clientv3.Op
		result    string
	}{
		{clientv3.OpPut(key, "put"), "put"},
		{clientv3.OpDelete(key), ""},
		{clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut(key, "transaction")}, nil), "transaction"},
		{clientv3.OpDelete(sharedPrefix+"cached/", clientv3.WithPrefix()), ""},
	}
	reader, writer := withCache(ada), withCache(bob)
	for range 2 {
		requireValue(ctx, t, reader, key, "")
		for _, write := range writes {
			_, err := writer.Do(ctx, write.operation)
			require.NoError(t, err)
			requireValue(ctx, t, reader, key, write.result)
		}
		reader, writer = writer, reader
	}
}

// checkNamespace confines both users to their own prefixes, in which they use the same names.
func checkNamespace(ctx context.Context, t *testing.T, ada, bob *clientv3.Client) {
	_, err := namespace.NewKV(ada.KV, "bob/").Get(ctx, "color")
	require.ErrorIs(t, err, rpctypes.ErrPermissionDenied)
	users := map[string]*clientv3.Client{"ada": ada, "bob": bob}
	for name, client := range users {
		client.KV = namespace.NewKV(client.KV, name+"/")
		client.Watcher = namespace.NewWatcher(client.Watcher, name+"/")
		client.Lease = namespace.NewLease(client.Lease, name+"/")
		_, err := client.Put(ctx, "color", name)
		require.NoError(t, err)
	}
	for name, client := range users {
		all, err := client.Get(ctx, "", clientv3.WithFromKey())
		require.NoError(t, err)
		require.Len(t, all.Kvs, 1)
		require.Equal(t, name, string(all.Kvs[0].Value))
		events := client.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(all.Header.Revision+1))

		lease, err := client.Grant(ctx, 600)
		require.NoError(t, err)
		_, err = client.Txn(ctx).Then(clientv3.OpDelete("color"), clientv3.OpPut("leased", name, clientv3.WithLease(lease.ID))).Commit()
		require.NoError(t, err)
		attached, err := client.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys())
		require.NoError(t, err)
		require.Equal(t, [][]byte{[]byte("leased")}, attached.Keys)

		var changed []string
		for _, event := range (<-events).Events {
			changed = append(changed, event.Type.String()+" "+string(event.Kv.Key))
		}
		require.Equal(t, []string{"DELETE color", "PUT leased"}, changed)
	}
}
