package acceptance

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"testing"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.uber.org/zap"
)

// A change is an item in the history of Remex.
type change struct {
	Type     string
	Key      string
	Revision int64
	// All values of the traffic are numbers, which the native API shows as JSON.
	Value json.RawMessage
}

// listPersistedRequests returns the requests that the store has applied, in their order. From them, the checker computes what
// each watch and each read of an earlier revision must get.
//
// For etcd, they are in its log. For Remex, the history of the native API shows which request has created each revision.
// That history is complete, because `Compact` hides it only from clients of etcd.
func listPersistedRequests(t *testing.T, members cluster, reports []report.ClientReport) []model.EtcdRequest {
	if !isRemex() {
		var directories []string
		for _, m := range members {
			m.kill(t)
			directories = append(directories, m.dataDir)
		}
		requests, err := report.PersistedRequests(zap.NewNop(), directories)
		require.NoError(t, err)
		return requests
	}
	revisions := readHistory(t, members[0])
	sent := sentRequests{leases: map[string]int64{}}
	for _, recorded := range reports {
		sent.operations = append(sent.operations, recorded.KeyValue...)
	}
	// Grants and compactions create no revision, so their positions are unknown. A grant must only precede the puts with its
	// lease. The checker assumes that a compaction without a response had no effect, unless the list has it.
	requests := sent.filter(model.LeaseGrant, true)
	for revision := int64(2); revision < int64(2+len(revisions)); revision++ {
		require.NotEmpty(t, revisions[revision], "the history lacks the revision %d", revision)
		request, isFound := sent.findWriter(revisions[revision])
		require.True(t, isFound, "no request explains the changes %+v", revisions[revision])
		requests = append(requests, request)
	}
	return append(requests, sent.filter(model.Compact, false)...)
}

// readHistory returns the changes of each revision.
func readHistory(t *testing.T, m *member) map[int64][]change {
	revisions := map[int64][]change{}
	query := url.Values{"prefix": {""}, "limit": {"1000"}}
	for {
		var page struct {
			Items []change
			Next  string
		}
		waitFor(t, "a page of the history", func(ctx context.Context) error {
			return getJSON(ctx, m.clientURL+"/v1/history?"+query.Encode(), &page)
		})
		for _, item := range page.Items {
			revisions[item.Revision] = append(revisions[item.Revision], item)
		}
		if page.Next == "" {
			return revisions
		}
		query.Set("cursor", page.Next)
	}
}

func getJSON(ctx context.Context, address string, body any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", address, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(body)
}

// sentRequests has the requests of all clients.
type sentRequests struct {
	operations []porcupine.Operation
	// The lease of each key after the revisions that findWriter has seen.
	leases map[string]int64
}

func (s sentRequests) filter(kind model.RequestType, acknowledged bool) (requests []model.EtcdRequest) {
	for _, operation := range s.operations {
		if requestOf(operation).Type == kind && isAcknowledged(operation) == acknowledged {
			requests = append(requests, requestOf(operation))
		}
	}
	return requests
}

// findWriter returns the request that has made the changes of the next revision.
func (s sentRequests) findWriter(changes []change) (model.EtcdRequest, bool) {
	for _, operation := range s.operations {
		request := requestOf(operation)
		if request.Type != model.Txn || !s.hasMade(operation, changes) {
			continue
		}
		writes := request.Txn.OperationsOnSuccess
		for _, write := range writes {
			if write.Type == model.PutOperation {
				s.leases[write.Put.Key] = write.Put.LeaseID
			}
		}
		// The traffic writes only if its conditions hold.
		return model.EtcdRequest{Type: model.Txn, Txn: &model.TxnRequest{OperationsOnSuccess: writes}}, true
	}
	// Only the end of a lease remains as a cause.
	lease := s.leases[changes[0].Key]
	revoke := model.EtcdRequest{Type: model.LeaseRevoke, LeaseRevoke: &model.LeaseRevokeRequest{LeaseID: lease}}
	return revoke, lease != 0 && !slices.ContainsFunc(changes, isPut)
}

// hasMade returns whether a transaction is the cause of a revision.
func (s sentRequests) hasMade(operation porcupine.Operation, changes []change) bool {
	writes := requestOf(operation).Txn.OperationsOnSuccess
	// Each put has its own value, which identifies it even without a response.
	if position := slices.IndexFunc(changes, isPut); position >= 0 {
		put := changes[position]
		return slices.ContainsFunc(writes, func(write model.EtcdOperation) bool {
			return write.Put.Key == put.Key && write.Put.Value == model.ToValueOrHash(string(put.Value))
		})
	}
	if len(changes) > 1 || len(writes) != 1 || writes[0].Delete.Key != changes[0].Key {
		return false
	}
	if !isAcknowledged(operation) {
		return !s.wasSeenBefore(changes[0].Revision, operation.Call)
	}
	response := responseOf(operation)
	return response.Revision == changes[0].Revision && !response.Txn.Failure && response.Txn.Results[0].Deleted > 0
}

// wasSeenBefore returns whether a client knew of a revision before this time, so that no later request can have created it.
func (s sentRequests) wasSeenBefore(revision, time int64) bool {
	return slices.ContainsFunc(s.operations, func(operation porcupine.Operation) bool {
		return isAcknowledged(operation) && responseOf(operation).Revision >= revision && operation.Return < time
	})
}

func isPut(c change) bool { return c.Type == "put" }

func requestOf(operation porcupine.Operation) model.EtcdRequest {
	return operation.Input.(model.EtcdRequest)
}

func responseOf(operation porcupine.Operation) model.MaybeEtcdResponse {
	return operation.Output.(model.MaybeEtcdResponse)
}

func isAcknowledged(operation porcupine.Operation) bool { return responseOf(operation).Error == "" }
