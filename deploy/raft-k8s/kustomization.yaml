# The cluster of deploy/kubernetes with the service of the imitated store `raft`. `make k8s-manifest` writes
# it to raft-k8s-deploy.yaml. See docs/reference/dialects/raft.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../kubernetes
  - raft-apiservice.yaml
patches:
  # The imitated store has no limits for keys and values, so the nodes use the highest limits of Remex.
  - target:
      kind: StatefulSet
      name: remex
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: REMEX_MAX_KEY_CHARS, value: "4096"}
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: REMEX_MAX_VALUE_BYTES, value: 1536KiB}
  # The imitated store requires a machine for each pod.
  - target:
      kind: StatefulSet
      name: remex
    patch: |-
      - op: replace
        path: /spec/template/spec/affinity/podAntiAffinity
        value:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: remex
                  app.kubernetes.io/instance: remex
