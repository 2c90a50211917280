package acceptance

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/apis/example"
	"k8s.io/apiserver/pkg/features"
	"k8s.io/apiserver/pkg/storage"
	support "k8s.io/apiserver/pkg/storage/feature"
	"k8s.io/apiserver/pkg/util/feature"
	gates "k8s.io/component-base/featuregate/testing"
)

// A population is a set of pods whose lists and watches take many messages, unlike those of the exported tests.
type population struct {
	name  string
	count int
	bytes int
	// The sizes of pages. Clients ask for 500 objects, and 0 means all.
	limits []int
}

var populations = []population{
	{"pods", 1200, 4 << 10, []int{0, 500, 600, 1200}},
	{"large-config-maps", 12, 900 << 10, []int{0, 1, 5}},
}

// TestKubernetesSizes lists and watches objects of a real size.
func TestKubernetesSizes(t *testing.T) {
	for _, p := range populations {
		t.Run(p.name, func(t *testing.T) {
			ctx := limitedContext(t)
			f := newFixture(t)
			empty := strconv.FormatInt(f.writeElsewhere(ctx, t), 10)
			live := startWatch(ctx, t, f, storage.ListOptions{ResourceVersion: empty})
			p.create(ctx, t, f)
			t.Run("live-watch", func(t *testing.T) { p.requireAdded(t, live) })
			t.Run("watch-of-the-past", func(t *testing.T) {
				p.requireAdded(t, startWatch(ctx, t, f, storage.ListOptions{ResourceVersion: empty}))
			})
			for _, streams := range []bool{true, false} {
				t.Run(fmt.Sprintf("RangeStream=%v", streams), func(t *testing.T) {
					gates.SetFeatureGateDuringTest(t, feature.DefaultFeatureGate, features.EtcdRangeStream, streams)
					f.reads.GetStreamReadsAndReset()
					p.checkLists(ctx, t, f)
					require.Equal(t, streams, f.reads.GetStreamReadsAndReset() > 0)
					// Kubernetes silently falls back to `Range` if the store lacks `RangeStream`.
					require.True(t, support.DefaultFeatureSupportChecker.Supports(storage.RangeStream))
				})
			}
			t.Run("pages-from-the-cache", func(t *testing.T) { p.requirePages(ctx, t, f, f.withCache(ctx, t), p.limits[1]) })
		})
	}
}

func (p population) checkLists(ctx context.Context, t *testing.T, f fixture) {
	for _, limit := range p.limits {
		t.Run(fmt.Sprintf("pages-of-%d", limit), func(t *testing.T) { p.requirePages(ctx, t, f, f, limit) })
	}
	t.Run("watch-with-initial-events", func(t *testing.T) {
		p.requireAdded(t, startWatch(ctx, t, f, storage.ListOptions{SendInitialEvents: new(true)}))
	})
}

func (p population) pod(number int) *example.Pod {
	name := fmt.Sprintf("pod-%04d", number)
	filling := strings.Repeat(name, p.bytes/len(name))
	return &example.Pod{ObjectMeta: meta.ObjectMeta{Namespace: "shop", Name: name, Annotations: map[string]string{"filling": filling}}}
}

func (p population) create(ctx context.Context, t *testing.T, f fixture) {
	var writers errgroup.Group
	writers.SetLimit(8)
	for number := range p.count {
		pod := p.pod(number)
		writers.Go(func() error { return f.Create(ctx, podPrefix+"shop/"+pod.Name, pod, nil, 0) })
	}
	require.NoError(t, writers.Wait())
}

// requirePages lists all pods. Each page must have the revision of the first one, although the store moves on.
func (p population) requirePages(ctx context.Context, t *testing.T, f fixture, source storage.Interface, limit int) {
	revision := strconv.FormatInt(f.writeElsewhere(ctx, t), 10)
	options := storage.ListOptions{Recursive: true, Predicate: storage.Everything}
	options.Predicate.Limit = int64(limit)
	for seen := 0; seen < p.count; {
		var page example.PodList
		require.NoError(t, source.GetList(ctx, podPrefix, options, &page), "after %d pods", seen)
		require.Equal(t, revision, page.ResourceVersion)
		wanted := p.count - seen
		if limit > 0 {
			wanted = min(wanted, limit)
		}
		require.Equal(t, wanted, len(page.Items), "after %d pods", seen)
		for _, pod := range page.Items {
			p.requirePod(t, seen, &pod)
			seen++
		}
		if seen < p.count {
			require.Equal(t, new(int64(p.count-seen)), page.RemainingItemCount)
		} else {
			require.Empty(t, page.Continue)
		}
		options.Predicate.Continue = page.Continue
		f.writeElsewhere(ctx, t)
	}
}

func (p population) requirePod(t *testing.T, number int, pod *example.Pod) {
	expected := p.pod(number)
	require.Equal(t, expected.Name, pod.Name)
	require.True(t, expected.Annotations["filling"] == pod.Annotations["filling"], "%s has another content", pod.Name)
}

func startWatch(ctx context.Context, t *testing.T, f fixture, options storage.ListOptions) watch.Interface {
	options.Recursive = true
	options.Predicate = storage.Everything
	watcher, err := f.Watch(ctx, podPrefix, options)
	require.NoError(t, err)
	t.Cleanup(watcher.Stop)
	return watcher
}

// requireAdded expects one event for each pod.
func (p population) requireAdded(t *testing.T, watcher watch.Interface) {
	seen := map[int]bool{}
	for range p.count {
		event := <-watcher.ResultChan()
		require.Equal(t, watch.Added, event.Type, "after %d events: %.200v", len(seen), event.Object)
		pod := event.Object.(*example.Pod)
		number, err := strconv.Atoi(strings.TrimPrefix(pod.Name, "pod-"))
		require.NoError(t, err)
		p.requirePod(t, number, pod)
		seen[number] = true
	}
	require.Equal(t, p.count, len(seen))
}
