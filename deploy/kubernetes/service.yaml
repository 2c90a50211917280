# Clients connect to this service. Every node that is ready serves all requests.
apiVersion: v1
kind: Service
metadata:
  name: remex
  labels:
    app.kubernetes.io/name: remex
    app.kubernetes.io/instance: remex
spec:
  # For access from outside, enable users first, and then use LoadBalancer.
  type: ClusterIP
  selector:
    app.kubernetes.io/name: remex
    app.kubernetes.io/instance: remex
  ports:
    - name: client
      port: 7480
      targetPort: client
