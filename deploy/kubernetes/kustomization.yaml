# A cluster of three nodes: kubectl apply --kustomize deploy/kubernetes
# docs/how-to/deploy/kubernetes.md explains the settings.
# Do not use namePrefix, because REMEX_JOIN would keep the old names. For other names, TLS or a PodMonitor, use
# the Helm chart in deploy/helm.
# To serve another API on its own port, set for example REMEX_DIALECT=hraftd=0.0.0.0:11000, and add the port to the
# pod, the service and the network policy.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - serviceaccount.yaml
  - service-peers.yaml
  - service.yaml
  - poddisruptionbudget.yaml
  - networkpolicy.yaml
  - statefulset.yaml
  # These two objects have no namespace. Remove the line if you may not create them.
  - upgrade-guard.yaml
images:
  - name: remex
    newTag: 0.7.0
