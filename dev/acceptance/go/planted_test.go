package acceptance

import (
	"slices"
	"testing"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
)

// withStaleRead returns a copy in which one client gets an earlier response again, although it has seen a later revision.
func (h history) withStaleRead(t *testing.T) history {
	for number, recorded := range h.reports {
		// The first response to each read, and the highest revision of all responses.
		first := map[model.RangeRequest]porcupine.Operation{}
		var seen int64
		for position, operation := range recorded.KeyValue {
			request := requestOf(operation)
			if request.Type == model.Range && request.Range.Revision == 0 && isAcknowledged(operation) {
				earlier, isRepeated := first[*request.Range]
				if !isRepeated {
					first[*request.Range] = operation
				} else if responseOf(earlier).Revision < seen {
					recorded.KeyValue = slices.Clone(recorded.KeyValue)
					recorded.KeyValue[position].Output = earlier.Output
					h.reports = slices.Clone(h.reports)
					h.reports[number] = recorded
					return h
				}
			}
			seen = max(seen, responseOf(operation).Revision)
		}
	}
	t.Fatal("no client has repeated a read")
	return h
}

// withLostEvent returns a copy in which one watch lacks a response between two others.
func (h history) withLostEvent(t *testing.T) history {
	for number, recorded := range h.reports {
		for position, watch := range recorded.Watch {
			var withEvents []int
			for at, response := range watch.Responses {
				if len(response.Events) > 0 {
					withEvents = append(withEvents, at)
				}
			}
			if len(withEvents) < 3 {
				continue
			}
			watch.Responses = slices.Delete(slices.Clone(watch.Responses), withEvents[1], withEvents[1]+1)
			recorded.Watch = slices.Clone(recorded.Watch)
			recorded.Watch[position] = watch
			h.reports = slices.Clone(h.reports)
			h.reports[number] = recorded
			return h
		}
	}
	t.Fatal("no watch has three responses with events")
	return h
}
