// Package acceptance lets code of etcd and of Kubernetes judge a store. It has only tests, which ../run builds and starts.
//
// The module also pins the real etcd for all comparisons: go.mod has 3.7, and etcd-3.6.mod has 3.6. One file cannot
// require two versions of a module.
package acceptance
