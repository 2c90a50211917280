package acceptance

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apiserver/pkg/features"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/etcd3"
	suite "k8s.io/apiserver/pkg/storage/testing"
	"k8s.io/apiserver/pkg/util/feature"
	gates "k8s.io/component-base/featuregate/testing"
)

type storageTest func(context.Context, *testing.T, fixture)

// These exported tests need only the storage.
var plainTests = []func(context.Context, *testing.T, storage.Interface){
	suite.RunSendInitialEventsBackwardCompatibility,
	suite.RunTestClusterScopedWatch,
	suite.RunTestConditionalDelete,
	suite.RunTestCreateWithKeyExist,
	suite.RunTestCreateWithTTL,
	suite.RunTestDelayedWatchDelivery,
	suite.RunTestDeleteTriggerWatch,
	suite.RunTestDeleteWithConflict,
	suite.RunTestDeleteWithSuggestion,
	suite.RunTestDeleteWithSuggestionAndConflict,
	suite.RunTestDeleteWithSuggestionOfDeletedObject,
	suite.RunTestGet,
	suite.RunTestGetListRecursivePrefix,
	suite.RunTestGuaranteedUpdateWithConflict,
	suite.RunTestGuaranteedUpdateWithSuggestionAndConflict,
	suite.RunTestGuaranteedUpdateWithTTL,
	suite.RunTestKeySchema,
	suite.RunTestListPaging,
	suite.RunTestNamespaceScopedList,
	suite.RunTestNamespaceScopedWatch,
	suite.RunTestPreconditionalDeleteWithOnlySuggestionPass,
	suite.RunTestPreconditionalDeleteWithSuggestion,
	suite.RunTestUnconditionalDelete,
	suite.RunTestValidateDeletionWithOnlySuggestionValid,
	suite.RunTestValidateDeletionWithSuggestion,
	suite.RunTestWatch,
	suite.RunTestWatchContextCancel,
	suite.RunTestWatchDeleteEventObjectHaveLatestRV,
	suite.RunTestWatchFromNonZero,
	suite.RunTestWatchInitializationSignal,
	suite.RunTestWatcherTimeout,
	suite.RunWatchListMatchSingle,
	suite.RunWatchSemanticInitialEventsExtended,
	suite.RunWatchSemantics,
}

// These exported tests replace the encryption.
var transformingTests = []func(context.Context, *testing.T, suite.InterfaceWithPrefixTransformer){
	suite.RunTestGuaranteedUpdateChecksStoredData,
	suite.RunTestListResourceVersionMatch,
	suite.RunTestTransformationFailure,
	suite.RunTestWatchError,
	suite.RunWatchErrorIsBlockingFurtherEvents,
}

// These exported tests list in pages, and tell how many objects that must read.
var pagingTests = []func(context.Context, *testing.T, storage.Interface, suite.CallsValidation){
	suite.RunTestListContinuation,
	suite.RunTestListContinuationWithFilter,
	suite.RunTestListPaginationRareObject,
}

// Each of these exported tests has arguments of its own.
var otherTests = map[string]storageTest{
	"RunOptionalTestProgressNotify": func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunOptionalTestProgressNotify(ctx, t, f, f.writeElsewhere)
	},
	"RunTestCompactRevision": func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunTestCompactRevision(ctx, t, f, f.writeElsewhere, f.compact)
	},
	"RunTestConsistentList": func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunTestConsistentList(ctx, t, f, f.writeElsewhere, false, true, false)
	},
	"RunTestCreate": func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunTestCreate(ctx, t, f, f.checkStored)
	},
	"RunTestDeleteExpectedTransformOrDecodeError": func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunTestDeleteExpectedTransformOrDecodeError(ctx, t, f, f.codec.isBroken.Store)
	},
	"RunTestDeleteWithConflictAndMissingExpectedTransformOrDecodeError": func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunTestDeleteWithConflictAndMissingExpectedTransformOrDecodeError(ctx, t, f, f.codec.isBroken.Store)
	},
	"RunTestDeleteWithSuggestionAndMissingExpectedTransformOrDecodeError": func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunTestDeleteWithSuggestionAndMissingExpectedTransformOrDecodeError(ctx, t, f)
	},
	"RunTestGetListNonRecursive": func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunTestGetListNonRecursive(ctx, t, f.writeElsewhere, f)
	},
	"RunTestGetListWithErrorAggregation": func(ctx context.Context, t *testing.T, f fixture) {
		f.Interface = etcd3.NewStoreWithUnsafeCorruptObjectDeletion(f.Interface, podResource)
		suite.RunTestGetListWithErrorAggregation(ctx, t, f, corruptionError(ctx))
	},
	withoutAggregation: func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunTestGetListWithoutErrorAggregation(ctx, t, f, corruptionError(ctx))
	},
	"RunTestGuaranteedUpdate": func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunTestGuaranteedUpdate(ctx, t, f, f.checkStored)
	},
	"RunTestList": func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunTestList(ctx, t, f, f.compact, false, f.lists)
	},
	"RunTestListInconsistentContinuation": func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunTestListInconsistentContinuation(ctx, t, f, f.compact)
	},
	// Only the watch cache sends these bookmarks.
	"RunTestOptionalWatchBookmarksWithCorrectResourceVersion": func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunTestOptionalWatchBookmarksWithCorrectResourceVersion(ctx, t, f.withCache(ctx, t))
	},
	"RunTestStats": func(ctx context.Context, t *testing.T, f fixture) {
		require.NoError(t, f.EnableResourceSizeEstimation(f.listKeys))
		suite.RunTestStats(ctx, t, f, f.codec, f.transformer, true)
	},
	"RunTestWatchDispatchBookmarkEvents": func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunTestWatchDispatchBookmarkEvents(ctx, t, f, false)
	},
	"RunTestWatchFromZero": func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunTestWatchFromZero(ctx, t, f, f.compact)
	},
	"RunTestWatchWithUnsafeDelete": func(ctx context.Context, t *testing.T, f fixture) {
		suite.RunTestWatchWithUnsafeDelete(ctx, t, f, corruptionError(ctx))
	},
}

// This test needs a feature to be off before the storage is created.
const withoutAggregation = "RunTestGetListWithoutErrorAggregation"

func listExportedTests() map[string]storageTest {
	tests := maps.Clone(otherTests)
	for _, run := range plainTests {
		tests[nameOf(run)] = func(ctx context.Context, t *testing.T, f fixture) { run(ctx, t, f) }
	}
	for _, run := range transformingTests {
		tests[nameOf(run)] = func(ctx context.Context, t *testing.T, f fixture) { run(ctx, t, f) }
	}
	for _, run := range pagingTests {
		tests[nameOf(run)] = func(ctx context.Context, t *testing.T, f fixture) { run(ctx, t, f, f.checkDecoded) }
	}
	return tests
}

// TestKubernetesStorage runs every test that Kubernetes exports for its storage layer, with the default features.
// They run one at a time, because some change the features of the process, and some give an object only a second to live.
func TestKubernetesStorage(t *testing.T) {
	tests := listExportedTests()
	require.Equal(t, findExportedTests(t), slices.Sorted(maps.Keys(tests)), "a release of Kubernetes has other tests")
	for name, run := range tests {
		t.Run(name, func(t *testing.T) {
			if name == withoutAggregation {
				gates.SetFeatureGateDuringTest(t, feature.DefaultFeatureGate, features.AllowUnsafeMalformedObjectDeletion, false)
			}
			run(limitedContext(t), t, newFixture(t))
		})
	}
}

// findExportedTests searches the source of the package, which is in Go's cache of modules.
func findExportedTests(t *testing.T) (names []string) {
	function := describe(suite.RunTestGet)
	oneFile, _ := function.FileLine(function.Entry())
	files, err := filepath.Glob(filepath.Join(filepath.Dir(oneFile), "*.go"))
	require.NoError(t, err)
	// Benchmarks take a `*testing.B`.
	signature := regexp.MustCompile(`(?m)^func (Run\w+)\(.*testing\.T`)
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, match := range signature.FindAllStringSubmatch(string(source), -1) {
			names = append(names, match[1])
		}
	}
	slices.Sort(names)
	return names
}

func describe(function any) *runtime.Func {
	return runtime.FuncForPC(reflect.ValueOf(function).Pointer())
}

func nameOf(function any) string {
	path := describe(function).Name()
	return path[strings.LastIndex(path, ".")+1:]
}
