# Lets cert-manager create a CA for one Remex cluster, and one certificate for all its pods. The hosts fit the
# release remex in the namespace remex. Install the chart with --set tls.secretName=remex-tls.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: remex-self-signed
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: remex-ca
spec:
  secretName: remex-ca
  isCA: true
  commonName: Remex CA
  duration: 87600h
  # With a new key, renewed pods and other pods would not trust each other.
  privateKey:
    rotationPolicy: Never
  issuerRef:
    name: remex-self-signed
---
# Every certificate of this issuer can name a user, or join the cluster. So do not share it with other programs.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: remex-ca
spec:
  ca:
    secretName: remex-ca
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: remex
spec:
  secretName: remex-tls
  dnsNames:
    - "*.remex-peers.remex.svc"
    - remex.remex.svc
    - remex.remex.svc.cluster.local
    - remex.remex
    - remex
  usages: [digital signature, key encipherment, server auth, client auth]
  # Remex warns during the last 30 days of a certificate.
  duration: 2160h
  renewBefore: 1080h
  issuerRef:
    name: remex-ca
