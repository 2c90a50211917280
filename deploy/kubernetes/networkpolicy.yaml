# Only nodes can connect to the peer port. A network without support for policies ignores this object.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: remex
  labels:
    app.kubernetes.io/name: remex
    app.kubernetes.io/instance: remex
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: remex
      app.kubernetes.io/instance: remex
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: client
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: remex
              app.kubernetes.io/instance: remex
      ports:
        - port: peer
