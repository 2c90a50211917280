"""Acceptance tests: programs for etcd or for OpenAPI, run unchanged against Remex or a real etcd.

Each module of `judges` has a function `judge`, which starts a cluster and records checks in a `Trial`.
Both stores get the same command line, because Remex runs as `remex as etcd`. A check may fail only if
`differences.toml` names it, with its symptom and its reason.

Each test runs in its own namespaces. So it can use fixed ports, reaches no other machine, and leaves no
process or file behind, except for its logs.
"""
