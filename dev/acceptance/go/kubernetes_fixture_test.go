package acceptance

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.uber.org/zap"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/apis/example"
	examplev1 "k8s.io/apiserver/pkg/apis/example/v1"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/cacher"
	"k8s.io/apiserver/pkg/storage/etcd3"
	suite "k8s.io/apiserver/pkg/storage/testing"
	"k8s.io/apiserver/pkg/storage/value"
	"k8s.io/utils/clock"
)

const podPrefix = "/pods/"

var podResource = schema.GroupResource{Resource: "pods"}

// A fixture is the storage layer of the API server, for pods in a new store of one member.
type fixture struct {
	storage.Interface
	client      *kubernetes.Client
	lists       *suite.KubernetesRecorder
	reads       *suite.KVRecorder
	codec       *breakableCodec
	transformer *replaceableTransformer
}

func newPod() runtime.Object     { return &example.Pod{} }
func newPodList() runtime.Object { return &example.PodList{} }

func newFixture(t *testing.T) fixture {
	// The first election of etcd takes most of its timeout.
	members := startCluster(t, 1, "--watch-progress-notify-interval=1s", "--heartbeat-interval=10", "--election-timeout=100")
	client, err := kubernetes.New(clientv3.Config{Endpoints: members.clientURLs(), Logger: zap.NewNop()})
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	f := fixture{client: client, codec: &breakableCodec{Codec: newCodec(t)}, transformer: &replaceableTransformer{}}
	f.lists = suite.NewKubernetesRecorder(client.Kubernetes)
	f.reads = suite.NewKVRecorder(client.KV, f.lists)
	client.Kubernetes = f.lists
	client.KV = f.reads
	f.transformer.replace(newPrefixTransformer())

	compactor := etcd3.NewCompactor(client.Client, 0, clock.RealClock{}, nil)
	t.Cleanup(compactor.Stop)
	// With the default, an object would outlive its time to live by up to a minute.
	leases := etcd3.NewDefaultLeaseManagerConfig()
	leases.ReuseDurationSeconds = 1
	versions := storage.APIObjectVersioner{}
	decoder := etcd3.NewDefaultDecoder(f.codec, versions)
	pods, err := etcd3.New(
		client, compactor, f.codec, newPod, newPodList, "", podPrefix, podResource, f.transformer, leases, decoder, versions)
	require.NoError(t, err)
	t.Cleanup(pods.Close)
	f.Interface = pods
	return f
}

func newCodec(t *testing.T) runtime.Codec {
	scheme := runtime.NewScheme()
	meta.AddToGroupVersion(scheme, meta.SchemeGroupVersion)
	require.NoError(t, example.AddToScheme(scheme))
	require.NoError(t, examplev1.AddToScheme(scheme))
	return serializer.NewCodecFactory(scheme).LegacyCodec(examplev1.SchemeGroupVersion)
}

// withCache returns the storage behind the watch cache, from which the API server serves most lists and watches.
func (f fixture) withCache(ctx context.Context, t *testing.T) storage.Interface {
	cache, err := cacher.NewCacherFromConfig(cacher.Config{
		Storage:             f.Interface,
		Versioner:           f.Versioner(),
		GroupResource:       podResource,
		EventsHistoryWindow: cacher.DefaultEventFreshDuration,
		ResourcePrefix:      podPrefix,
		KeyFunc:             func(pod runtime.Object) (string, error) { return storage.NamespaceKeyFunc(podPrefix, pod) },
		GetAttrsFunc:        storage.DefaultNamespaceScopedAttr,
		NewFunc:             newPod,
		NewListFunc:         newPodList,
		Codec:               f.codec,
	})
	require.NoError(t, err)
	t.Cleanup(cache.Stop)
	require.NoError(t, cache.Wait(ctx))
	delegator := cacher.NewCacheDelegator(cache, f.Interface)
	t.Cleanup(delegator.Stop)
	return delegator
}

// writeElsewhere raises the revision of the store without changing a pod.
func (f fixture) writeElsewhere(ctx context.Context, t *testing.T) int64 {
	response, err := f.client.KV.Put(ctx, "elsewhere", "")
	require.NoError(t, err)
	return response.Header.Revision
}

// compact compacts the store as another API server would, and waits until this one has noticed.
func (f fixture) compact(ctx context.Context, t *testing.T, resourceVersion string) {
	revision, err := strconv.ParseInt(resourceVersion, 10, 64)
	require.NoError(t, err)
	// A call has an effect only if it knows the number of earlier compactions, which a failed call returns.
	for count, compacted := int64(0), int64(0); compacted != revision; {
		count, _, compacted, err = etcd3.Compact(ctx, f.client.Client, count, revision)
		require.NoError(t, err)
	}
	waitFor(t, "the compaction", func(context.Context) error {
		if known := f.CompactRevision(); known != revision {
			return fmt.Errorf("the storage knows the revision %d instead of %d", known, revision)
		}
		return nil
	})
}

// checkStored checks that the store has a pod under this key, and that its version is not part of the value.
func (f fixture) checkStored(ctx context.Context, t *testing.T, key string) {
	response, err := f.client.KV.Get(ctx, key)
	require.NoError(t, err)
	require.Len(t, response.Kvs, 1)
	plain, _, err := newPrefixTransformer().TransformFromStorage(ctx, response.Kvs[0].Value, value.DefaultContext(key))
	require.NoError(t, err)
	pod, err := runtime.Decode(f.codec, plain)
	require.NoError(t, err)
	require.Empty(t, pod.(*example.Pod).ResourceVersion)
}

// checkDecoded checks that a list has got exactly the expected number of objects from the store.
func (f fixture) checkDecoded(t *testing.T, _, objects uint64) {
	require.Equal(t, objects, f.transformer.current().(*suite.PrefixTransformer).GetReadsAndReset())
}

func (f fixture) listKeys(ctx context.Context) (keys []string, err error) {
	response, err := f.client.KV.Get(ctx, podPrefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return nil, err
	}
	for _, stored := range response.Kvs {
		keys = append(keys, string(stored.Key))
	}
	return keys, nil
}

func (f fixture) UpdatePrefixTransformer(modify suite.PrefixTransformerModifier) func() {
	return f.transformer.replace(modify(newPrefixTransformer()))
}

func (f fixture) UpdateTransformer(modify suite.TransformerModifier) func() {
	return f.transformer.replace(modify(f.transformer.current()))
}

func newPrefixTransformer() *suite.PrefixTransformer {
	return suite.NewPrefixTransformer([]byte("sealed:"), false)
}

// corruptionError returns the error for a damaged object, whose type Kubernetes does not export.
func corruptionError(ctx context.Context) error {
	damaged := []byte("without the prefix")
	transformer := etcd3.WithCorruptObjErrorHandlingTransformer(newPrefixTransformer())
	_, _, err := transformer.TransformFromStorage(ctx, damaged, value.DefaultContext(podPrefix))
	return err
}

// A replaceableTransformer lets a test change the encryption of a running storage.
type replaceableTransformer struct {
	inner atomic.Pointer[value.Transformer]
}

func (r *replaceableTransformer) current() value.Transformer { return *r.inner.Load() }

// replace returns the function that undoes the replacement.
func (r *replaceableTransformer) replace(next value.Transformer) func() {
	previous := r.inner.Swap(&next)
	return func() { r.inner.Store(previous) }
}

func (r *replaceableTransformer) TransformFromStorage(
	ctx context.Context, data []byte, about value.Context,
) ([]byte, bool, error) {
	return r.current().TransformFromStorage(ctx, data, about)
}

func (r *replaceableTransformer) TransformToStorage(ctx context.Context, data []byte, about value.Context) ([]byte, error) {
	return r.current().TransformToStorage(ctx, data, about)
}

// A breakableCodec decodes nothing while it is broken.
type breakableCodec struct {
	runtime.Codec
	isBroken atomic.Bool
}

func (b *breakableCodec) Decode(
	data []byte, defaults *schema.GroupVersionKind, into runtime.Object,
) (runtime.Object, *schema.GroupVersionKind, error) {
	if b.isBroken.Load() {
		return nil, nil, errors.New("the codec is broken")
	}
	return b.Codec.Decode(data, defaults, into)
}
