# `make` lists the targets. After `dev`, `build`, `test` and `verify` come those of the imitated store `raft`:
# see docs/reference/dialects/raft.md.

# After `make build`, the targets use that program. Otherwise they use the build of `cargo dev`, which compiles faster.
REMEX = cargo run $(if $(wildcard target/release/remex),--release,--features tokio/test-util) --package remex-cli --

# A link to remex with one of these names has the command line of that store.
LINKS = raft raft-example raftexample hraftd TailFeather.exe

# The cluster in the documentation of `raft`: node-1 to node-3, clients on 7777 to 7779, peers on 6666 to 6668.
CLUSTER_DIR = local-cluster
LOCAL_CLUSTER = --nodes 3 --name-prefix node- --client-port 7777 --peer-port 6666
LOCAL_URLS = http://localhost:7777,http://localhost:7778,http://localhost:7779

# More options of remex dev, for example: make run-local-cluster FLAGS='--log-level debug'
FLAGS =

# If tmux is installed, each node runs in a pane until `make stop-local-cluster`.
USE_TMUX = $(if $(findstring --tmux,$(FLAGS)),,$(shell command -v tmux > /dev/null && echo --tmux))

# Create the namespace with: kubectl create namespace raft-k8s
NAMESPACE = raft-k8s

# k8s-deploy pushes the image to this registry, for example: make k8s-deploy REGISTRY=registry.example.com/team
# Clusters of kind, minikube and Docker Desktop need no registry.
REGISTRY =
# Kubernetes replaces the pods only if the tag changes.
TAG := $(shell git describe --always --dirty 2> /dev/null || echo latest)
IMAGE = $(if $(REGISTRY),$(REGISTRY:/=)/)remex:$(TAG)
BUILD_ARGS = --build-arg REVISION=$(shell git rev-parse HEAD 2> /dev/null || echo unknown)

# The command that makes the image available to the cluster of kubectl.
CONTEXT = $(shell kubectl config current-context 2> /dev/null)
PUBLISH = $(strip $(or \
	$(if $(REGISTRY),docker push $(IMAGE)), \
	$(if $(filter kind-%,$(CONTEXT)),kind load docker-image --name $(CONTEXT:kind-%=%) $(IMAGE)), \
	$(if $(filter minikube,$(CONTEXT)),minikube image load $(IMAGE)), \
	$(if $(filter docker-desktop,$(CONTEXT)),@true), \
	$(error the cluster needs a registry for the image; run: make k8s-deploy REGISTRY=HOST/PATH)))

.DEFAULT_GOAL = help
.PHONY: help dev build test verify test-all setup-local-cluster run-local-cluster stop-local-cluster build-docker-container \
	run-docker-cluster destroy-docker-cluster k8s-deploy k8s-undeploy k8s-manifest clean

help: ## List the targets
	@sed -n 's/^\([a-z0-9-]*\):.*## /\1\t/p' Makefile | expand -t 26

dev: ## Run a cluster on this machine
	$(REMEX) dev $(FLAGS)

build: ## Build target/release/remex, and links to it such as ./raft
	cargo build --release --package remex-cli
	for link in $(LINKS); do ln -sf target/release/remex $$link || exit; done

test: ## Run all tests
	cargo test --workspace

verify: ## Check the format, the lints and the tests
	cargo verify

test-all: test ## The same as test

setup-local-cluster: ## Write the files of three nodes to local-cluster, and print the commands that start them
	$(REMEX) dev $(LOCAL_CLUSTER) --write $(CLUSTER_DIR) --as raft

run-local-cluster: ## Run three nodes on this machine, with their data in local-cluster
	@test -e $(CLUSTER_DIR)/cluster.json || \
		$(REMEX) dev $(LOCAL_CLUSTER) --write $(CLUSTER_DIR) --as raft --quiet > /dev/null
	$(REMEX) dev --keep $(CLUSTER_DIR) $(USE_TMUX) $(FLAGS)
	@$(if $(USE_TMUX),test -t 1 || $(REMEX) health --wait -e $(LOCAL_URLS))

stop-local-cluster: ## Stop the nodes that run in tmux
	@nodes=$$(tmux list-panes -s -t remex-dev-node -F '#{pane_pid}' 2> /dev/null) || exit 0; \
		tmux kill-session -t remex-dev-node && \
		for node in $$nodes; do while kill -0 $$node 2> /dev/null; do sleep 0.1; done; done

build-docker-container: ## Build the image
	docker compose build $(BUILD_ARGS) node-1

run-docker-cluster: ## Run three nodes in containers
	docker compose up --build --detach --wait

destroy-docker-cluster: ## Remove the containers, their network and their data
	docker compose down --volumes

k8s-deploy: ## Build the image, push it to REGISTRY, and run three nodes on Kubernetes
	docker build --tag $(IMAGE) $(BUILD_ARGS) .
	$(PUBLISH)
	sed 's|image: remex:.*|image: $(IMAGE)|' raft-k8s-deploy.yaml | \
		kubectl --namespace $(NAMESPACE) apply --filename -

# The selector keeps the upgrade guard, which all namespaces share.
k8s-undeploy: ## Remove the nodes from Kubernetes; their volumes stay
	kubectl --namespace $(NAMESPACE) delete --filename raft-k8s-deploy.yaml --selector app.kubernetes.io/instance=remex

k8s-manifest: ## Generate raft-k8s-deploy.yaml from deploy/raft-k8s, which discards your edits
	text=$$(sed '/^---/q' raft-k8s-deploy.yaml && kubectl kustomize deploy/raft-k8s) && \
		printf '%s\n' "$$text" > raft-k8s-deploy.yaml

# A running node holds the lock of the file `lock`, which names its process.
clean: stop-local-cluster ## Stop the nodes in tmux; delete the build and local-cluster
	@command -v flock > /dev/null || exit 0; \
		for lock in $$(find $(CLUSTER_DIR) -name lock -type f 2> /dev/null); do \
			flock -w 15 $$lock true && continue; \
			echo "error: a node ($$(cat $$lock)) still uses $(CLUSTER_DIR); stop it with Ctrl-C" >&2; exit 1; \
		done
	cargo clean
	rm -f $(LINKS)
	rm -rf $(CLUSTER_DIR)
